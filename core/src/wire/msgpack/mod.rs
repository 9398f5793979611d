//! MessagePack as used by HashiCorp Serf (wire-protocol reference, section 1).
//!
//! Two generations of its codec are deployed. The encoder writes the older one, which all peers
//! understand: strings and byte strings share one encoding, `str8` is not used, and integers take
//! their shortest form. The decoder accepts whatever either generation accepts: strings and
//! integers in any encoding, nil for an empty value, and records as maps or as arrays of their
//! fields.
//!
//! Decoding borrows from the input and never allocates. It does not recurse, so nesting needs no
//! limit.

mod marker;
mod read;
mod write;

pub(crate) use read::{Fault, List, Reader, Skip};
pub(crate) use write::{Sink, append_array_len, append_bool, append_bytes, append_f64};
pub(crate) use write::{append_map_len, append_nil, append_text, append_text_len, append_uint};

/// The extent of a MessagePack scalar, or of a container's header, for the agent's RPC framing.
#[cfg(feature = "internal")]
#[derive(Debug, Clone, Copy)]
pub struct MsgpackElement {
    /// Its declared size, from its marker on and without its children.
    pub bytes: u64,
    /// The values that it directly contains. A map's entry counts as two.
    pub children: u64,
}

#[cfg(feature = "internal")]
impl MsgpackElement {
    /// Measures the element at the start of `input`. Returns `None` until its marker and length are there.
    #[must_use]
    pub fn at(input: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(input);
        let (data, children) = reader.header().ok()?;
        let bytes = (input.len() - reader.rest().len()) as u64 + data;
        Some(Self { bytes, children })
    }
}

/// Reads a record that is encoded as a map, or as an array of the fields in the order given.
///
/// Each field has a name and an action that reads its value. Absent fields are left unchanged,
/// unknown fields are skipped, and the last of repeated fields wins. An action may use `?` with the
/// given error type.
macro_rules! record {
    ($reader:ident: $error:ty, { $($name:literal => $action:expr),* $(,)? }) => {
        $reader.record::<$error>(&[$(&$name[..]),*], |$reader, name| {
            match name {
                $($name => $action,)*
                _ => $reader.skip()?,
            }
            Ok(())
        })
    };
}
pub(crate) use record;

/// Writes a record as a map. Each field has a name, an optional condition, and the function that
/// appends its value. List the fields in alphabetical order, as HashiCorp's encoder writes them.
macro_rules! append_record {
    ($out:ident, { $($name:literal $(if $present:expr)? => $append:ident($value:expr),)* }) => {{
        $crate::wire::msgpack::append_map_len($out, 0 $(+ usize::from(true $(&& $present)?))*);
        $(if true $(&& $present)? {
            $crate::wire::msgpack::append_text($out, $name);
            $append($out, $value);
        })*
    }};
}

pub(crate) use append_record;
