//! Hides secrets in encoded messages, whatever command they answer.

use std::borrow::Cow;

use rmpv::Value;

use crate::rpc::codec::{Bytes, Encode as _};
use crate::system::secrets;

/// Returns whole messages with the secrets in their strings and payloads hidden.
pub(super) fn redact(mut messages: &[u8]) -> Cow<'_, [u8]> {
    if let Cow::Borrowed(harmless) = secrets::redact_data(messages) {
        return Cow::Borrowed(harmless);
    }
    // A replacement changes a string's length, which precedes it.
    let mut out = Vec::with_capacity(messages.len());
    while let Ok(value) = rmpv::decode::read_value(&mut messages) {
        write(&value, &mut out);
    }
    Cow::Owned(out)
}

fn write(value: &Value, out: &mut Vec<u8>) {
    const IN_MEMORY: &str = "writing to memory cannot fail";
    match value {
        Value::String(text) => {
            String::from_utf8_lossy(&secrets::redact_data(text.as_bytes())).encode(out);
        }
        Value::Binary(bytes) => Bytes(secrets::redact_data(bytes).into_owned()).encode(out),
        Value::Array(items) => {
            rmp::encode::write_array_len(out, items.len() as u32).expect(IN_MEMORY);
            items.iter().for_each(|item| write(item, out));
        }
        Value::Map(pairs) => {
            rmp::encode::write_map_len(out, pairs.len() as u32).expect(IN_MEMORY);
            for (key, item) in pairs {
                write(key, out);
                write(item, out);
            }
        }
        other => rmpv::encode::write_value(out, other).expect(IN_MEMORY),
    }
}
