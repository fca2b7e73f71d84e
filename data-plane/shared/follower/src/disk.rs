//! Saves the latest view to one file, which is replaced atomically, and loads it. Numbers are little-endian.
//!
//! ```text
//! bytes  content
//! 8      `TAKTVIEW`
//! 4      format version
//! 4      length of a part, n            } repeated for each part,
//! n      `takt.control.v1.StoredView`   } followed by a length of zero
//! 4      CRC-32 of all preceding bytes
//! ```

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use crc32fast::Hasher;
use prost::Message as _;
use takt_kit::file::{create_private_dir, replace_atomically};
use takt_model::UnixNano;
use takt_wire::takt::control::v1 as wire;

use crate::state::ViewState;

const MAGIC: &[u8; 8] = b"TAKTVIEW";
const VERSION: u32 = 1;
const FILE: &str = "view.bin";
const DAMAGED: &str = "view.damaged";
/// Maximum length of one message (a *part*) in the saved view's file. A part has about a thousand resources, so a
/// larger length indicates corruption.
const PART_BYTES_MAX: u32 = 256 << 20;

/// Error from reading or writing the saved view.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    #[error("cannot read or write `{path}`")]
    Io {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

/// Result of loading the saved view.
#[derive(Debug)]
pub(crate) enum LoadedView {
    Missing,
    View(Box<ViewState>, UnixNano),
    /// The file was damaged, and has been renamed to `quarantined`.
    Damaged {
        quarantined: PathBuf,
        reason: ViewFileError,
    },
}

/// Reason why a saved view is unusable.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ViewFileError {
    #[error("the file is not a saved copy of the control plane's state")]
    Magic,
    #[error("the file has unknown format version {0}; a newer version of Takt wrote it")]
    Version(u32),
    #[error("the file's checksum is wrong")]
    Checksum,
    #[error("the file cannot be read to its end")]
    Read(#[from] io::Error),
    #[error("part of the file cannot be decoded")]
    Part(#[from] prost::DecodeError),
    #[error("the file's content is invalid: {0}")]
    InvalidContent(String),
}

/// Reads the view that [`save`] wrote in `dir`, starting from the state `empty`. A damaged file is renamed, and
/// reported as [`LoadedView::Damaged`].
pub(crate) fn load(dir: &Path, empty: ViewState) -> Result<LoadedView, DiskError> {
    let path = dir.join(FILE);
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(LoadedView::Missing),
        Err(source) => return Err(DiskError::Io { path, source }),
    };
    match read(BufReader::new(file), empty) {
        Ok((held, confirmed_at)) => Ok(LoadedView::View(Box::new(held), confirmed_at)),
        Err(reason) => {
            let quarantined = dir.join(DAMAGED);
            match fs::rename(&path, &quarantined) {
                Ok(()) => Ok(LoadedView::Damaged {
                    quarantined,
                    reason,
                }),
                Err(source) => Err(DiskError::Io { path, source }),
            }
        }
    }
}

fn read(file: impl Read, mut state: ViewState) -> Result<(ViewState, UnixNano), ViewFileError> {
    let mut file = ChecksumStream::new(file);
    if file.read_array()? != *MAGIC {
        return Err(ViewFileError::Magic);
    }
    let version = file.read_u32()?;
    if version != VERSION {
        return Err(ViewFileError::Version(version));
    }
    let mut confirmed_at = UnixNano(0);
    loop {
        let length = file.read_u32()?;
        if length == 0 {
            break;
        }
        let part = wire::StoredView::decode(file.read_bytes(length)?.as_slice())?;
        confirmed_at = UnixNano(part.confirmed_at);
        state
            .apply(part.part.unwrap_or_default())
            .map_err(|error| ViewFileError::InvalidContent(error.to_string()))?;
    }
    let sum = file.sum.clone().finalize();
    if file.read_u32()? != sum {
        return Err(ViewFileError::Checksum);
    }
    Ok((state, confirmed_at))
}

/// Writes the view to a file in `dir`, atomically: a crash leaves either the old or the new file. `confirmed_at` is
/// when the control plane last confirmed that the view was current.
pub(crate) fn save(dir: &Path, state: &ViewState, confirmed_at: UnixNano) -> Result<(), DiskError> {
    let path = dir.join(FILE);
    let replaced = create_private_dir(dir).and_then(|()| {
        replace_atomically(&path, |file| {
            let mut file = ChecksumStream::new(BufWriter::new(file));
            write(&mut file, state, confirmed_at)?;
            file.inner.flush()
        })
    });
    replaced.map_err(|source| DiskError::Io { path, source })
}

fn write(
    file: &mut ChecksumStream<impl Write>,
    state: &ViewState,
    confirmed_at: UnixNano,
) -> io::Result<()> {
    file.write_bytes(MAGIC)?;
    file.write_bytes(&VERSION.to_le_bytes())?;
    for part in state.to_snapshot_updates() {
        let part = wire::StoredView {
            confirmed_at: confirmed_at.0,
            part: Some(part),
        };
        let bytes = part.encode_to_vec();
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
        file.write_bytes(&length.to_le_bytes())?;
        file.write_bytes(&bytes)?;
    }
    file.write_bytes(&0_u32.to_le_bytes())?;
    let sum = file.sum.clone().finalize();
    file.write_bytes(&sum.to_le_bytes())
}

/// A reader or writer that computes the CRC-32 of the bytes that pass through it.
struct ChecksumStream<F> {
    inner: F,
    sum: Hasher,
}

impl<F> ChecksumStream<F> {
    fn new(inner: F) -> Self {
        let sum = Hasher::new();
        Self { inner, sum }
    }
}

impl<F: Write> ChecksumStream<F> {
    fn write_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.sum.update(bytes);
        self.inner.write_all(bytes)
    }
}

impl<F: Read> ChecksumStream<F> {
    fn read_array<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.inner.read_exact(&mut bytes)?;
        self.sum.update(&bytes);
        Ok(bytes)
    }

    fn read_u32(&mut self) -> io::Result<u32> {
        Ok(u32::from_le_bytes(self.read_array()?))
    }

    fn read_bytes(&mut self, length: u32) -> io::Result<Vec<u8>> {
        if length > PART_BYTES_MAX {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut bytes = Vec::new();
        // Do not allocate the full length up front, because it may be corrupt.
        (&mut self.inner)
            .take(length.into())
            .read_to_end(&mut bytes)?;
        self.sum.update(&bytes);
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests;
