//! A derive macro for the private state of Serf's protocol core. It may change in any release.

mod fields;

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Data, DataEnum, DeriveInput, Generics, parse_macro_input, parse_quote};

use fields::Fields;

/// Implements serde's `Serialize` and `Deserialize` by way of a tuple of the fields.
///
/// Only the build that wrote a checkpoint reads it, so the state of a node needs no names of fields or
/// variants. Without them, it compiles several times faster than with serde's own macros. Use those for
/// public types and for messages.
///
/// A field with `#[saved(skip)]` is not written, and is restored with `Default`.
/// `#[saved(skip, default = FUNCTION)]` restores it with that function instead.
#[proc_macro_derive(Saved, attributes(saved))]
pub fn derive_saved(input: proc_macro::TokenStream) -> proc_macro::TokenStream {
    let input = parse_macro_input!(input as DeriveInput);
    let expanded = expand(&input).unwrap_or_else(syn::Error::into_compile_error);
    expanded.into()
}

/// The bodies of `serialize` and `deserialize`.
struct Bodies {
    write: TokenStream,
    read: TokenStream,
}

fn expand(input: &DeriveInput) -> syn::Result<TokenStream> {
    let Bodies { write, read } = match &input.data {
        Data::Struct(data) => for_struct(&data.fields)?,
        Data::Enum(data) if input.generics.params.is_empty() => for_enum(&input.ident, data)?,
        _ => {
            let problem = "expected a struct, or an enum without generic parameters";
            return Err(syn::Error::new_spanned(&input.ident, problem));
        }
    };

    let name = &input.ident;
    let (_, arguments, conditions) = input.generics.split_for_impl();
    let writing = with_bound(&input.generics, &quote!(::serde::Serialize));
    let mut reading = with_bound(&input.generics, &quote!(::serde::Deserialize<'de>));
    reading.params.insert(0, parse_quote!('de));
    let (writing, ..) = writing.split_for_impl();
    let (reading, ..) = reading.split_for_impl();

    Ok(quote! {
        #[automatically_derived]
        impl #writing ::serde::Serialize for #name #arguments #conditions {
            fn serialize<S: ::serde::Serializer>(
                &self,
                serializer: S,
            ) -> ::core::result::Result<S::Ok, S::Error> {
                #write
            }
        }

        #[automatically_derived]
        impl #reading ::serde::Deserialize<'de> for #name #arguments #conditions {
            fn deserialize<D: ::serde::Deserializer<'de>>(
                deserializer: D,
            ) -> ::core::result::Result<Self, D::Error> {
                #read
            }
        }
    })
}

/// Requires `bound` of each type parameter.
fn with_bound(generics: &Generics, bound: &TokenStream) -> Generics {
    let mut generics = generics.clone();
    for parameter in generics.type_params_mut() {
        parameter.bounds.push(parse_quote!(#bound));
    }
    generics
}

fn for_struct(fields: &syn::Fields) -> syn::Result<Bodies> {
    let Fields {
        pattern,
        tuple,
        values,
    } = Fields::new(fields)?;
    Ok(Bodies {
        write: quote! {
            let Self #pattern = self;
            ::serde::Serialize::serialize(&#tuple, serializer)
        },
        // `?` would take longer to compile, and add two instances of generic functions.
        read: quote! {
            match ::serde::Deserialize::deserialize(deserializer) {
                Ok(#tuple) => Ok(Self #values),
                Err(error) => Err(error),
            }
        },
    })
}

/// An enum is a pair of the variant's index and its fields.
fn for_enum(name: &syn::Ident, data: &DataEnum) -> syn::Result<Bodies> {
    let mut writes = Vec::new();
    let mut reads = Vec::new();
    for (index, variant) in (0_u32..).zip(&data.variants) {
        let Fields {
            pattern,
            tuple,
            values,
        } = Fields::new(&variant.fields)?;
        let variant = &variant.ident;
        writes.push(quote! {
            Self::#variant #pattern => ::serde::Serialize::serialize(&(#index, #tuple), serializer),
        });
        reads.push(quote! {
            Some(#index) => match pair.next_element() {
                Ok(Some(#tuple)) => Ok(#name::#variant #values),
                Ok(None) => Err(::serde::de::Error::invalid_length(1, &self)),
                Err(error) => Err(error),
            },
        });
    }

    let expected = format!("a variant of {name}");
    Ok(Bodies {
        write: quote!(match self { #(#writes)* }),
        read: quote! {
            struct PairVisitor;

            impl<'de> ::serde::de::Visitor<'de> for PairVisitor {
                type Value = #name;

                fn expecting(&self, f: &mut ::core::fmt::Formatter<'_>) -> ::core::fmt::Result {
                    f.write_str(#expected)
                }

                fn visit_seq<A: ::serde::de::SeqAccess<'de>>(
                    self,
                    mut pair: A,
                ) -> ::core::result::Result<#name, A::Error> {
                    match pair.next_element()? {
                        #(#reads)*
                        _ => Err(::serde::de::Error::invalid_value(
                            ::serde::de::Unexpected::Enum,
                            &self,
                        )),
                    }
                }
            }

            deserializer.deserialize_tuple(2, PairVisitor)
        },
    })
}
