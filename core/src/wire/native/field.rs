//! Field encodings that are shorter or faster than serde's defaults.

use serde::Serializer;

/// Serialises a byte string with one copy. Serde's default writes the same bytes one at a time.
#[inline]
pub(crate) fn bytes<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

/// A socket address as the bytes of the IP, then the port in little-endian order.
///
/// An IPv4-mapped IPv6 address keeps its 16 bytes, because HashiCorp Serf compares addresses
/// bytewise. The IPv6 flow information and scope are host-local, and are omitted.
pub(crate) mod addr {
    use core::net::{IpAddr, SocketAddr};

    use serde::de::{Deserialize, Deserializer, Error};
    use serde::ser::Serializer;

    #[inline]
    pub(crate) fn serialize<S: Serializer>(
        addr: &SocketAddr,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        with_bytes(addr, |bytes| serializer.serialize_bytes(bytes))
    }

    #[inline]
    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<SocketAddr, D::Error> {
        let bytes = <&[u8]>::deserialize(deserializer)?;
        from_bytes(bytes).ok_or_else(|| D::Error::custom("an address has 6 or 18 bytes"))
    }

    /// Calls `f` with the encoded address.
    #[inline]
    pub(crate) fn with_bytes<R>(addr: &SocketAddr, f: impl FnOnce(&[u8]) -> R) -> R {
        let [low, high] = addr.port().to_le_bytes();
        match addr.ip() {
            IpAddr::V4(ip) => {
                let [a, b, c, d] = ip.octets();
                f(&[a, b, c, d, low, high])
            }
            IpAddr::V6(ip) => {
                let mut bytes = [0; 18];
                bytes[..16].copy_from_slice(&ip.octets());
                bytes[16..].copy_from_slice(&[low, high]);
                f(&bytes)
            }
        }
    }

    /// Decodes an address, or returns `None` if the length is invalid.
    #[inline]
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<SocketAddr> {
        let (ip, port) = bytes.split_last_chunk()?;
        let ip = match ip.len() {
            4 => IpAddr::from(<[u8; 4]>::try_from(ip).ok()?),
            16 => IpAddr::from(<[u8; 16]>::try_from(ip).ok()?),
            _ => return None,
        };
        Some(SocketAddr::new(ip, u16::from_le_bytes(*port)))
    }
}

/// A duration in nanoseconds, saturating at 584 years.
pub(crate) mod nanos {
    use core::time::Duration;

    use serde::de::{Deserialize, Deserializer};
    use serde::ser::Serializer;

    #[inline]
    pub(crate) fn serialize<S: Serializer>(
        duration: &Duration,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(crate::time::nanos(*duration))
    }

    #[inline]
    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Duration, D::Error> {
        u64::deserialize(deserializer).map(Duration::from_nanos)
    }
}
