//! A file of lines, each with a checksum.

use std::io;
use std::path::Path;

use serf_io::fs::{self, File};
use tokio::io::AsyncWriteExt;

pub(crate) struct Log {
    file: File,
    /// The length of its complete lines. A write that was torn, refused or cancelled may have left more.
    len: u64,
}

fn encode(line: &str) -> String {
    format!("{:08x} {line}\n", crc32fast::hash(line.as_bytes()))
}

fn decode(record: &[u8]) -> Option<&str> {
    let line = str::from_utf8(record).ok()?.get(9..)?.strip_suffix('\n')?;
    (encode(line).as_bytes() == record).then_some(line)
}

impl Log {
    /// Opens or creates it, and returns its lines up to the first that is damaged.
    pub(crate) async fn open(path: &Path) -> io::Result<(Self, Vec<String>)> {
        let file = File::options().append(true).create(true).open(path).await?;
        let bytes = fs::read(path).await?;
        let records = bytes.split_inclusive(|byte| *byte == b'\n');
        let lines = Vec::from_iter(records.map_while(decode).map(str::to_owned));
        let len = lines.iter().map(|line| encode(line).len() as u64).sum();
        Ok((Self { file, len }, lines))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) async fn append(&mut self, line: &str, syncs: bool) -> io::Result<()> {
        let record = encode(line);
        self.file.set_len(self.len).await?;
        self.file.write_all(record.as_bytes()).await?;
        // The sync would not report an error of the write.
        self.file.flush().await?;
        if syncs {
            self.file.sync_data().await?;
        }
        self.len += record.len() as u64;
        Ok(())
    }
}
