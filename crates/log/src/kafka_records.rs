//! The `kafka-records` file, in which the server saves the recent records of its Kafka listener.
//! Nothing depends on the file, and this crate does not interpret it.

use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::Path;

use crate::data_dir::DataDir;
use crate::disk::{self, Access, Disk, DiskFile, TEMPORARY_SUFFIX};
use crate::error::DataDirError;
use crate::layout::KAFKA_RECORDS;

const BUFFER_BYTES: usize = 256 << 10;

impl<D: Disk> DataDir<D> {
    /// Atomically replaces the file with what `fill` writes.
    pub fn save_kafka_records(
        &self,
        fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> Result<(), DataDirError> {
        let (disk, path) = (self.disk(), self.path().join(KAFKA_RECORDS));
        let temporary = disk::with_suffix(&path, TEMPORARY_SUFFIX);
        let saved = write(disk, &temporary, fill)
            .and_then(|()| disk.rename(&temporary, &path))
            .and_then(|()| disk.sync_dir(self.path()));
        // On a full disk, a partial file would take space that the log needs.
        saved
            .and(disk::remove_if_exists(disk, &temporary))
            .map_err(|error| DataDirError::io("write", &path, &error))
    }

    /// Returns the content of the file, or `None` if there is none.
    pub fn kafka_records(&self) -> Result<Option<Vec<u8>>, DataDirError> {
        let path = self.path().join(KAFKA_RECORDS);
        match disk::read_all(self.disk(), &path) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(DataDirError::io("read", &path, &error)),
        }
    }
}

fn write<D: Disk>(
    disk: &D,
    path: &Path,
    fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    disk::remove_if_exists(disk, path)?;
    let file = disk.open(path, Access::Create)?;
    let appender = Appender {
        file: &file,
        end: 0,
    };
    let mut writer = BufWriter::with_capacity(BUFFER_BYTES, appender);
    fill(&mut writer)?;
    writer.flush()?;
    file.sync()
}

struct Appender<'a, F> {
    file: &'a F,
    end: u64,
}

impl<F: DiskFile> Write for Appender<'_, F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_at(bytes, self.end)?;
        self.end += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
