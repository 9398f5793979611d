//! The part of the DNS wire format that an authoritative server needs (RFC 1035, RFC 6891).
//!
//! A reply is written record by record up to a size limit, so records that do not fit cost nothing.

/// Record and query types.
pub(super) mod kind {
    pub(crate) const A: u16 = 1;
    pub(crate) const NS: u16 = 2;
    pub(crate) const SOA: u16 = 6;
    pub(crate) const PTR: u16 = 12;
    pub(crate) const AAAA: u16 = 28;
    pub(crate) const SRV: u16 = 33;
    pub(crate) const OPT: u16 = 41;
    pub(crate) const IXFR: u16 = 251;
    pub(crate) const AXFR: u16 = 252;
    pub(crate) const ANY: u16 = 255;
}

const CLASS_IN: u16 = 1;
const CLASS_ANY: u16 = 255;

// Header flags.
const RESPONSE: u16 = 0x8000;
const OPCODE: u16 = 0x7800;
const AUTHORITATIVE: u16 = 0x0400;
const TRUNCATED: u16 = 0x0200;
const RECURSION_DESIRED: u16 = 0x0100;
const CHECKING_DISABLED: u16 = 0x0010;

// Sizes in bytes.
const HEADER_SIZE: usize = 12;
const RECORD_FIELDS_SIZE: usize = 10;
const OPT_SIZE: usize = 1 + RECORD_FIELDS_SIZE;
const MAX_LABEL: usize = 63;
const MAX_NAME: usize = 255;

/// The largest UDP payload that crosses ordinary networks without fragmentation.
pub(super) const SAFE_UDP_SIZE: u16 = 1232;

/// A compression pointer to the name in the question.
pub(super) const QUESTION_NAME: &[u8] = &[0xc0, HEADER_SIZE as u8];

/// Response codes.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Code {
    NoError = 0,
    FormatError = 1,
    ServerFailure = 2,
    NoSuchName = 3,
    NotImplemented = 4,
    Refused = 5,
    BadVersion = 16,
}

/// The sections of a reply, in the order in which they must be filled.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Section {
    Answer,
    Authority,
    Additional,
}

pub(super) struct Query<'a> {
    id: u16,
    flags: u16,
    /// `None` if the message is malformed or does not have exactly one question.
    pub(super) question: Option<Question<'a>>,
    pub(super) edns: Option<Edns>,
}

pub(super) struct Question<'a> {
    /// In lower case, without the final dot.
    pub(super) name: String,
    pub(super) kind: u16,
    pub(super) is_internet: bool,
    /// Replies repeat it exactly, including its case.
    encoded: &'a [u8],
}

#[derive(Clone, Copy)]
pub(super) struct Edns {
    pub(super) udp_size: u16,
    pub(super) version: u8,
    dnssec_ok: bool,
}

impl<'a> Query<'a> {
    /// Returns `None` for a message that must not be answered: a response, or less than a header.
    pub(super) fn parse(message: &'a [u8]) -> Option<Self> {
        let mut reader = Reader(message);
        let id = reader.u16()?;
        let flags = reader.u16()?;
        let counts = [reader.u16()?, reader.u16()?, reader.u16()?, reader.u16()?];
        let mut edns = None;
        let question = reader.sections(counts, &mut edns);
        (flags & RESPONSE == 0).then_some(Self {
            id,
            flags,
            question,
            edns,
        })
    }

    /// Returns whether the opcode is QUERY.
    pub(super) fn is_standard(&self) -> bool {
        self.flags & OPCODE == 0
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn u16(&mut self) -> Option<u16> {
        Some(u16::from_be_bytes(self.take(2)?.try_into().ok()?))
    }

    /// Returns the only question. Sets `edns` even on failure, as a FORMERR must include it.
    fn sections(&mut self, counts: [u16; 4], edns: &mut Option<Edns>) -> Option<Question<'a>> {
        let [questions, answers, authorities, additionals] = counts.map(u32::from);
        let mut question = None;
        for _ in 0..questions {
            question = Some(self.question()?);
        }
        for _ in 0..answers + authorities + additionals {
            let is_root = self.0.starts_with(&[0]);
            self.skip_name()?;
            let kind = self.u16()?;
            let class = self.u16()?;
            let ttl = self.take(4)?;
            if kind == kind::OPT {
                let earlier = edns.replace(Edns {
                    udp_size: class,
                    version: ttl[1],
                    dnssec_ok: ttl[2] & 0x80 != 0,
                });
                if earlier.is_some() || !is_root {
                    return None;
                }
            }
            let size = self.u16()?;
            self.take(size.into())?;
        }
        question.filter(|_| questions == 1)
    }

    fn question(&mut self) -> Option<Question<'a>> {
        let start = self.0;
        let mut name = Vec::new();
        while let length @ 1.. = usize::from(self.take(1)?[0]) {
            // This also rejects a pointer: the first name in a message has nothing to point to.
            if length > MAX_LABEL || name.len() + length + 2 > MAX_NAME {
                return None;
            }
            // A dot inside a label must not match a separator.
            let fold = |&byte: &u8| {
                if byte == b'.' {
                    0
                } else {
                    byte.to_ascii_lowercase()
                }
            };
            name.extend(self.take(length)?.iter().map(fold));
            name.push(b'.');
        }
        name.pop();
        Some(Question {
            name: String::from_utf8_lossy(&name).into_owned(),
            kind: self.u16()?,
            is_internet: matches!(self.u16()?, CLASS_IN | CLASS_ANY),
            encoded: &start[..start.len() - self.0.len()],
        })
    }

    fn skip_name(&mut self) -> Option<()> {
        loop {
            match usize::from(self.take(1)?[0]) {
                0 => return Some(()),
                length @ ..=MAX_LABEL => self.take(length)?,
                0xc0.. => return self.take(1).map(drop),
                _ => return None,
            };
        }
    }
}

/// A reply that is being written.
pub(super) struct Reply<'a> {
    query: &'a Query<'a>,
    bytes: Vec<u8>,
    limit: usize,
    ttl: u32,
    counts: [u16; 3],
    truncated: bool,
}

impl<'a> Reply<'a> {
    /// Starts a reply of at most `limit` bytes, which must be 512 or more. `ttl` is in seconds.
    pub(super) fn new(query: &'a Query<'a>, limit: u16, ttl: u32) -> Self {
        let question = query.question.as_ref().map(|it| it.encoded);
        Self {
            query,
            bytes: [&[0; HEADER_SIZE], question.unwrap_or_default()].concat(),
            limit: usize::from(limit) - query.edns.map_or(0, |_| OPT_SIZE),
            ttl,
            counts: [0; 3],
            truncated: false,
        }
    }

    pub(super) fn has_answers(&self) -> bool {
        self.counts[Section::Answer as usize] > 0
    }

    /// Appends a record, and returns the offset of its data, or `None` if it does not fit.
    /// A missing additional record does not count as truncation (RFC 2181, section 9).
    pub(super) fn push(
        &mut self,
        section: Section,
        owner: &[u8],
        kind: u16,
        data: &[u8],
    ) -> Option<usize> {
        let offset = self.bytes.len() + owner.len() + RECORD_FIELDS_SIZE;
        if offset + data.len() > self.limit {
            self.truncated |= section != Section::Additional;
            return None;
        }
        self.bytes.extend_from_slice(owner);
        // The authority section is that of a negative answer, which must not hide a new instance.
        let ttl = if section == Section::Authority {
            0
        } else {
            self.ttl
        };
        self.put([
            kind,
            CLASS_IN,
            (ttl >> 16) as u16,
            ttl as u16,
            data.len() as u16,
        ]);
        self.bytes.extend_from_slice(data);
        self.counts[section as usize] += 1;
        Some(offset)
    }

    pub(super) fn finish(mut self, code: Code) -> Vec<u8> {
        let query = self.query;
        if let Some(edns) = query.edns {
            let extended_code = (code as u16 >> 4) << 8;
            let flags = u16::from(edns.dnssec_ok) << 15;
            self.bytes.push(0);
            self.put([kind::OPT, SAFE_UDP_SIZE, extended_code, flags, 0]);
            self.counts[Section::Additional as usize] += 1;
        }
        let mut flags = query.flags & (OPCODE | RECURSION_DESIRED | CHECKING_DISABLED);
        flags |= RESPONSE | (code as u16 & 0xf);
        if matches!(code, Code::NoError | Code::NoSuchName) {
            flags |= AUTHORITATIVE;
        }
        if self.truncated {
            flags |= TRUNCATED;
        }
        let questions = query.question.is_some().into();
        let [answers, authorities, additionals] = self.counts;
        let header = [
            query.id,
            flags,
            questions,
            answers,
            authorities,
            additionals,
        ];
        self.bytes[..HEADER_SIZE].copy_from_slice(header.map(u16::to_be_bytes).as_flattened());
        self.bytes
    }

    fn put(&mut self, fields: [u16; 5]) {
        self.bytes
            .extend_from_slice(fields.map(u16::to_be_bytes).as_flattened());
    }
}

/// Returns a compression pointer to `offset`, if its 14 bits reach that far.
pub(super) fn pointer(offset: usize) -> Option<[u8; 2]> {
    (offset < 1 << 14).then(|| (0xc000 | offset as u16).to_be_bytes())
}

/// Encodes a host name. Returns `None` if it is too long, or has a label that resolvers reject.
pub(super) fn encode_name(name: &str) -> Option<Vec<u8>> {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    let mut encoded = Vec::with_capacity(name.len() + 2);
    for label in name.split('.') {
        if !(1..=MAX_LABEL).contains(&label.len()) || !label.bytes().all(allowed) {
            return None;
        }
        encoded.push(label.len() as u8);
        encoded.extend_from_slice(label.as_bytes());
    }
    encoded.push(0);
    (encoded.len() <= MAX_NAME).then_some(encoded)
}
