//! Reading a journal.

use core::fmt;

use super::{BUILD_TAG, Entry, HEADER, RECORD_HEADER, checksum, length_check};

/// Reads a journal's entries in order. It stops at the first damaged record, because replay cannot
/// skip inputs.
#[derive(Debug, Clone)]
pub struct Reader<'a> {
    rest: &'a [u8],
    offset: usize,

    build: Option<&'a str>,
}

impl<'a> Reader<'a> {
    /// Creates a reader over the contents of a journal file.
    #[must_use]
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self {
            rest: bytes,
            offset: 0,

            build: None,
        }
    }

    /// Returns the number of bytes read.
    #[must_use]
    pub const fn offset(&self) -> usize {
        self.offset
    }

    /// Returns the next entry, or `None` at the end.
    ///
    /// # Errors
    /// Returns the position and kind of any damage. Later calls return the same error.
    // Inline, so that only a program that reads journals compiles their deserialiser.
    #[inline]
    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> Result<Option<Entry<'a>>, Damage> {
        if self.offset == 0 {
            self.header()?;
        }
        if self.rest.is_empty() {
            return Ok(None);
        }
        let (entry, after) = self.record().ok_or(self.damage(DamageKind::Truncated))?;
        let entry = entry.ok_or(self.damage(DamageKind::Checksum))?;
        let entry = postcard::from_bytes(entry);
        let entry = entry.map_err(|_| self.damage(DamageKind::Malformed))?;
        self.offset += self.rest.len() - after.len();
        self.rest = after;
        Ok(Some(entry))
    }

    /// Returns the [build](crate::BUILD) that wrote `journal`, even if its entries cannot be decoded.
    /// Returns `None` if its start is damaged or it predates build ids.
    #[must_use]
    pub fn build_of(journal: &'a [u8]) -> Option<&'a str> {
        let mut reader = Self::new(journal);
        reader.header().ok()?;
        reader.build
    }

    fn header(&mut self) -> Result<(), Damage> {
        let magic = &HEADER[..HEADER.len() - 1];
        match self.rest.split_first_chunk::<{ HEADER.len() }>() {
            Some((header, rest)) if *header == HEADER => {
                self.rest = rest;
                self.offset = HEADER.len();

                if let Some((Some([BUILD_TAG, build @ ..]), after)) = self.record() {
                    self.build = core::str::from_utf8(build).ok();
                    self.offset += self.rest.len() - after.len();
                    self.rest = after;
                }
                Ok(())
            }
            Some((header, _)) if header.starts_with(magic) => {
                Err(self.damage(DamageKind::Version(header[HEADER.len() - 1])))
            }
            None if HEADER.starts_with(self.rest) => Err(self.damage(DamageKind::Truncated)),
            _ => Err(self.damage(DamageKind::Foreign)),
        }
    }

    /// Returns `None` if the record is truncated, and no entry if its checksum is wrong.
    fn record(&self) -> Option<(Option<&'a [u8]>, &'a [u8])> {
        let (header, rest) = self.rest.split_first_chunk::<RECORD_HEADER>()?;
        let [a, b, c, check, sum @ ..] = *header;
        if check != length_check([a, b, c]) {
            return Some((None, rest));
        }
        let len = u32::from_le_bytes([a, b, c, 0]) as usize;
        let (entry, after) = rest.split_at_checked(len)?;
        let sound = checksum(entry) == u32::from_le_bytes(sum);
        Some((sound.then_some(entry), after))
    }

    const fn damage(&self, kind: DamageKind) -> Damage {
        Damage {
            offset: self.offset,
            kind,
        }
    }
}

/// An error in a journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Damage {
    /// The length of the valid prefix, in bytes.
    pub offset: usize,
    /// The kind of error.
    pub kind: DamageKind,
}

/// The kind of damage to a journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum DamageKind {
    /// The data is not a journal.
    Foreign,
    /// The format version is unsupported.
    Version(u8),
    /// The last record is incomplete, as after a crash.
    Truncated,
    /// A record was changed after it was written.
    Checksum,
    /// A record cannot be decoded.
    Malformed,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { offset, kind } = self;
        match kind {
            DamageKind::Foreign => f.write_str("it is not a journal"),
            DamageKind::Version(version) => {
                let known = HEADER[HEADER.len() - 1];
                write!(
                    f,
                    "its format has version {version}, expected version {known}"
                )
            }
            DamageKind::Truncated => write!(f, "it is truncated after byte {offset}"),
            DamageKind::Checksum => {
                write!(f, "the record at byte {offset} is damaged: wrong checksum")
            }
            DamageKind::Malformed => write!(f, "the record at byte {offset} cannot be decoded"),
        }
    }
}

impl core::error::Error for Damage {}
