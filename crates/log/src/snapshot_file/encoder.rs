//! Writes a snapshot file that belongs to no data directory.

use std::collections::BTreeMap;
use std::io::{self, Write};

use sha2::{Digest, Sha256};

use super::container::{self, CHUNK_BYTES};
use super::meta::{SnapshotMeta, Totals};

/// Encodes a snapshot file into any writer. The caller makes it durable.
pub struct SnapshotEncoder<W> {
    out: W,
    sha256: Sha256,
    /// Buffered content for the next chunk.
    pending: Vec<u8>,
    totals: Totals,
}

impl<W: Write> SnapshotEncoder<W> {
    /// Writes the header.
    pub fn new(mut out: W, meta: &SnapshotMeta) -> io::Result<Self> {
        let header = container::encode_header(meta);
        out.write_all(&header)?;
        Ok(Self {
            out,
            sha256: Sha256::new_with_prefix(&header),
            pending: Vec::with_capacity(CHUNK_BYTES),
            totals: Totals {
                state_hash: meta.state_hash.to_be_bytes().to_vec(),
                ..Totals::default()
            },
        })
    }

    /// Appends content.
    pub fn write(&mut self, mut content: &[u8]) -> io::Result<()> {
        while !content.is_empty() {
            let room = CHUNK_BYTES - self.pending.len();
            let (now, later) = content.split_at(room.min(content.len()));
            self.pending.extend_from_slice(now);
            content = later;
            if self.pending.len() == CHUNK_BYTES {
                self.write_chunk()?;
            }
        }
        Ok(())
    }

    /// Writes the footer. `counts` is informational only.
    pub fn finish(mut self, counts: BTreeMap<String, u64>) -> io::Result<()> {
        if !self.pending.is_empty() {
            self.write_chunk()?;
        }
        self.totals.counts = counts;
        let (footer, _) = container::encode_footer(&self.totals, self.sha256);
        self.out.write_all(&footer)
    }

    fn write_chunk(&mut self) -> io::Result<()> {
        let chunk = container::encode_chunk(&self.pending)?;
        self.out.write_all(&chunk)?;
        self.sha256.update(&chunk);
        self.totals.chunks += 1;
        self.totals.content_bytes += self.pending.len() as u64;
        self.pending.clear();
        Ok(())
    }
}
