//! Quarantines spans that cannot be encoded as a block, in files that `takt send` can read.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Write as _};
use std::path::{Path, PathBuf};

use takt_model::{BlockId, TenantId};
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::{SpanColumns, encode};
use uuid::Uuid;

/// Maximum number of spans in each export request of a quarantine file.
const SPANS_PER_REQUEST: usize = 1000;

/// The directory of quarantine files, which contain spans that could not be encoded as a block.
#[derive(Debug, Clone)]
pub struct QuarantineDir {
    dir: PathBuf,
}

/// A file with the spans of one block that could not be encoded. It contains OTLP export requests, each preceded by its
/// length (u32, little endian).
#[derive(Debug, PartialEq, Eq)]
pub struct QuarantineFile {
    pub block: BlockId,
    path: PathBuf,
}

impl QuarantineDir {
    #[must_use]
    pub fn new(dir: PathBuf) -> Self {
        Self { dir }
    }

    /// Writes spans durably to a new file, and returns its path.
    pub(crate) fn write(
        &self,
        tenant: &TenantId,
        block: BlockId,
        columns: &SpanColumns,
    ) -> io::Result<PathBuf> {
        fs::create_dir_all(&self.dir)?;
        let path = self.dir.join(format!("{tenant}.{block}.otlp"));
        write(&path, columns)?;
        Ok(path)
    }

    /// Lists the files of a tenant.
    ///
    /// # Errors
    /// Fails if the directory cannot be read.
    pub fn list_files(&self, tenant: &TenantId) -> io::Result<Vec<QuarantineFile>> {
        let spans = |path: PathBuf| {
            let name = path.file_name()?.to_str()?.strip_prefix(tenant.as_str())?;
            let block = name.strip_prefix('.')?.strip_suffix(".otlp")?;
            let block = BlockId(Uuid::parse_str(block).ok()?);
            Some(QuarantineFile { block, path })
        };
        Ok(self.all_paths()?.into_iter().filter_map(spans).collect())
    }

    /// Deletes files that a crash has left incomplete. No write may be in progress.
    pub(crate) fn delete_incomplete(&self) -> io::Result<()> {
        let mut files = self.all_paths()?;
        files.retain(|path| path.extension().is_some_and(|kind| kind == "new"));
        files.iter().try_for_each(fs::remove_file)
    }

    fn all_paths(&self) -> io::Result<Vec<PathBuf>> {
        match fs::read_dir(&self.dir) {
            Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }
}

impl QuarantineFile {
    /// Reads the spans in the file.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or is damaged.
    pub fn read(&self) -> io::Result<SpanColumns> {
        read(&self.path).map_err(|error| self.add_path_to_error(&error))
    }

    /// Replaces the spans of the file, or deletes the file if `columns` is empty.
    ///
    /// # Errors
    /// Fails if the file cannot be written or deleted.
    pub fn replace(&self, columns: &SpanColumns) -> io::Result<()> {
        let replaced = match columns.is_empty() {
            true => remove(&self.path),
            false => write(&self.path, columns),
        };
        replaced.map_err(|error| self.add_path_to_error(&error))
    }

    fn add_path_to_error(&self, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), format!("`{}`: {error}", self.path.display()))
    }
}

fn write(path: &Path, columns: &SpanColumns) -> io::Result<()> {
    let rows: Vec<u32> = (0..).take(columns.len()).collect();
    takt_kit::file::replace_atomically(path, |file| {
        let mut file = BufWriter::new(file);
        for rows in rows.chunks(SPANS_PER_REQUEST) {
            let request = encode::encode_trace_proto(columns, rows);
            let length = u32::try_from(request.len()).map_err(io::Error::other)?;
            file.write_all(&length.to_le_bytes())?;
            file.write_all(&request)?;
        }
        file.flush()
    })
}

/// Deletes a file durably, so that it stays deleted after a power failure.
fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path)?;
    match path.parent() {
        Some(dir) => File::open(dir)?.sync_all(),
        None => Ok(()),
    }
}

fn read(path: &Path) -> io::Result<SpanColumns> {
    let mut file = BufReader::new(File::open(path)?);
    let (mut columns, mut decoder) = (SpanColumns::default(), Decoder::default());
    let mut request = Vec::new();
    while !file.fill_buf()?.is_empty() {
        let mut length = [0; 4];
        file.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length).into();
        request.clear();
        if file.by_ref().take(length).read_to_end(&mut request)? as u64 != length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let appended = decoder.append(&mut columns, &request, &DecodeLimits::UNLIMITED);
        appended.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    }
    Ok(columns)
}

#[cfg(test)]
mod tests {
    use takt_test_spans::prelude::*;
    use takt_trace::decode::{DecodeLimits, Decoder};

    use super::*;

    #[test]
    fn what_is_set_aside_comes_back() {
        let count = 2 * SPANS_PER_REQUEST + 1;
        let spans = (1..=count).map(|id| span(1, id).named(format!("span {id}")));
        let request = encode([resource(spans)]);
        let mut sent = SpanColumns::default();
        let limits = DecodeLimits::UNLIMITED;
        let mut decoder = Decoder::default();
        decoder.append(&mut sent, &request, &limits).unwrap();

        let dir = tempfile::tempdir().unwrap();
        let aside = QuarantineDir::new(dir.path().join("set-aside"));
        let block = takt_kit::ids::new_block_id(&takt_kit::SystemClock);
        let tenant = TenantId::new("a.b").unwrap();
        let path = aside.write(&tenant, block, &sent).unwrap();
        let other = TenantId::new("a").unwrap();
        assert_eq!(aside.list_files(&other).unwrap(), []);
        let [spans] = &aside.list_files(&tenant).unwrap()[..] else {
            panic!("there is one file");
        };
        let back = spans.read().unwrap();
        assert_eq!((spans.block, &back.span_id), (block, &sent.span_id));
        let names = |columns: &SpanColumns| -> Vec<Vec<u8>> {
            let codes = columns.name.iter();
            codes
                .map(|code| columns.names.get(*code).to_vec())
                .collect()
        };
        assert_eq!(names(&back), names(&sent));

        let whole = fs::read(&path).unwrap();
        fs::write(&path, &whole[..whole.len() - 1]).unwrap();
        assert!(spans.read().is_err());
        fs::write(path.with_extension("new"), whole).unwrap();
        aside.delete_incomplete().unwrap();
        spans.replace(&SpanColumns::default()).unwrap();
        assert_eq!(aside.all_paths().unwrap(), Vec::<PathBuf>::new());
    }
}
