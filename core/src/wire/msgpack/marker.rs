//! The first byte of a value, which names its type and may hold a small number or length.

macro_rules! markers {
    ($($byte:literal $name:ident,)*) => {
        /// The formats of the MessagePack specification.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(super) enum Marker {
            FixPos(u8),
            FixMap(u8),
            FixArray(u8),
            FixStr(u8),
            $($name,)*
            FixNeg(i8),
        }

        impl Marker {
            #[inline]
            pub(super) const fn from_u8(byte: u8) -> Self {
                match byte {
                    0x00..=0x7f => Self::FixPos(byte),
                    0x80..=0x8f => Self::FixMap(byte - 0x80),
                    0x90..=0x9f => Self::FixArray(byte - 0x90),
                    0xa0..=0xbf => Self::FixStr(byte - 0xa0),
                    $($byte => Self::$name,)*
                    0xe0..=0xff => Self::FixNeg(byte.cast_signed()),
                }
            }

            /// A number or length must be in the range of its format.
            #[inline]
            pub(super) const fn to_u8(self) -> u8 {
                match self {
                    Self::FixPos(value) => value,
                    Self::FixMap(len) => 0x80 + len,
                    Self::FixArray(len) => 0x90 + len,
                    Self::FixStr(len) => 0xa0 + len,
                    $(Self::$name => $byte,)*
                    Self::FixNeg(value) => value.cast_unsigned(),
                }
            }
        }
    };
}

markers! {
    0xc0 Null,
    0xc1 Reserved,
    0xc2 False,
    0xc3 True,
    0xc4 Bin8,
    0xc5 Bin16,
    0xc6 Bin32,
    0xc7 Ext8,
    0xc8 Ext16,
    0xc9 Ext32,
    0xca F32,
    0xcb F64,
    0xcc U8,
    0xcd U16,
    0xce U32,
    0xcf U64,
    0xd0 I8,
    0xd1 I16,
    0xd2 I32,
    0xd3 I64,
    0xd4 FixExt1,
    0xd5 FixExt2,
    0xd6 FixExt4,
    0xd7 FixExt8,
    0xd8 FixExt16,
    0xd9 Str8,
    0xda Str16,
    0xdb Str32,
    0xdc Array16,
    0xdd Array32,
    0xde Map16,
    0xdf Map32,
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    #[test]
    fn every_byte_means_what_it_does_to_rmp() {
        for byte in 0..=u8::MAX {
            let marker = Marker::from_u8(byte);
            let expected = rmp::Marker::from_u8(byte);
            assert_eq!(format!("{marker:?}"), format!("{expected:?}"));
            assert_eq!(marker.to_u8(), byte);
        }
    }
}
