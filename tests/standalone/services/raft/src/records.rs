//! A file of protobuf messages that only grows. Each has its length and a checksum.

use std::io::ErrorKind;

use protobuf::Message;
use serf_io::fs::{self, File};
use tokio::io::AsyncWriteExt;

use crate::Result;

pub(crate) struct Records {
    file: File,
    /// Without this, it has a planted bug.
    syncs: bool,
}

impl Records {
    /// Opens or creates a file in the working directory, and returns its records up to the first that is damaged.
    pub(crate) async fn open<M: Message>(name: &str, syncs: bool) -> Result<(Self, Vec<M>)> {
        let bytes = match fs::read(name).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            bytes => bytes?,
        };
        let mut rest = &bytes[..];
        let records = Vec::from_iter(std::iter::from_fn(|| decode(&mut rest)));

        // The file may end in a torn record. And after a failed sync, a read can return what is not on the disk,
        // which no later sync repairs. A copy has neither problem.
        let copy_name = format!("{name}.new");
        let file = File::create(&copy_name).await?;
        let mut copy = Self { file, syncs };
        copy.append(&records).await?;
        fs::rename(&copy_name, name).await?;
        File::open(".").await?.sync_all().await?;
        Ok((copy, records))
    }

    /// Writes and syncs them. After an error, the file must be opened again.
    pub(crate) async fn append<M: Message>(&mut self, records: &[M]) -> Result {
        let mut bytes = Vec::new();
        for record in records {
            let body = record.write_to_bytes()?;
            let len = u32::try_from(body.len())?.to_be_bytes();
            let framed = [&len[..], &body].concat();
            bytes.extend(&framed);
            bytes.extend(crc32fast::hash(&framed).to_be_bytes());
        }
        self.file.write_all(&bytes).await?;
        // A sync would not report an error of the write.
        self.file.flush().await?;
        if self.syncs {
            self.file.sync_data().await?;
        }
        Ok(())
    }
}

/// Removes the first record from `bytes`, if it is whole.
fn decode<M: Message>(bytes: &mut &[u8]) -> Option<M> {
    let len = u32::from_be_bytes(*bytes.first_chunk()?) as usize;
    let (framed, rest) = bytes.split_at_checked(4 + len)?;
    let (checksum, rest) = rest.split_first_chunk()?;
    if crc32fast::hash(framed).to_be_bytes() != *checksum {
        return None;
    }
    *bytes = rest;
    M::parse_from_bytes(&framed[4..]).ok()
}
