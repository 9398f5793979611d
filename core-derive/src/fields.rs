//! Converts between the fields of a struct or variant and a tuple.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::{Field, Path, parse_quote};

/// The length of the longest tuple for which serde implements its traits.
const MAX_TUPLE: usize = 16;

/// Pieces of code that share one variable for each saved field.
pub(crate) struct Fields {
    /// Binds the variables to the fields, such as `{ a: field_0, .. }`.
    pub(crate) pattern: TokenStream,
    /// The variables, as an expression or a pattern, such as `(field_0,)`.
    pub(crate) tuple: TokenStream,
    /// Sets all fields, such as `{ a: field_0, b: Default::default() }`.
    pub(crate) values: TokenStream,
}

impl Fields {
    pub(crate) fn new(fields: &syn::Fields) -> syn::Result<Self> {
        let mut variables = Vec::new();
        let mut saved = Vec::new();
        let mut skipped = Vec::new();
        for (field, member) in fields.iter().zip(fields.members()) {
            if let Some(default) = default_if_skipped(field)? {
                skipped.push(quote!(#member: #default()));
            } else {
                let variable = format_ident!("field_{}", variables.len());
                saved.push(quote!(#member: #variable));
                variables.push(quote!(#variable));
            }
        }
        Ok(Self {
            pattern: quote!({ #(#saved,)* .. }),
            tuple: tuple(&variables),
            values: quote!({ #(#saved,)* #(#skipped,)* }),
        })
    }
}

/// Returns a tuple of the items, which is nested if they are too many for one.
fn tuple(items: &[TokenStream]) -> TokenStream {
    if items.len() <= MAX_TUPLE {
        return quote!((#(#items,)*));
    }
    let parts: Vec<_> = items.chunks(MAX_TUPLE).map(tuple).collect();
    tuple(&parts)
}

/// Returns the function that restores a skipped field, or `None` if the field is saved.
fn default_if_skipped(field: &Field) -> syn::Result<Option<Path>> {
    let Some(attribute) = field.attrs.iter().find(|it| it.path().is_ident("saved")) else {
        return Ok(None);
    };
    let mut is_skipped = false;
    let mut default = parse_quote!(::core::default::Default::default);
    attribute.parse_nested_meta(|option| {
        if option.path.is_ident("skip") {
            is_skipped = true;
        } else if option.path.is_ident("default") && is_skipped {
            default = option.value()?.parse()?;
        } else {
            return Err(option.error("expected `skip` or `skip, default = FUNCTION`"));
        }
        Ok(())
    })?;
    Ok(is_skipped.then_some(default))
}
