//! Writes an object that may be larger than memory.

use bytes::Bytes;
use object_store::path::Path;
use object_store::{Attributes, WriteMultipart};
use takt_block::Extent;
use takt_kit::Tasks;
use takt_store_reader::object_error;

use crate::{Error, Store};

/// Size of the parts of a multipart upload. Smaller objects take one request.
const PART_BYTES: usize = 8 << 20;
const PARTS_IN_FLIGHT: usize = 2;

/// A streaming upload of one object, which becomes visible when the upload is [finished](Self::finish).
#[derive(derive_more::Debug)]
#[debug("ObjectUpload({path})")]
pub struct ObjectUpload {
    store: Store,
    path: Path,
    attributes: Attributes,
    size: u64,
    crc: crc32fast::Hasher,
    /// The bytes written so far, buffered until there are enough to start a multipart upload.
    buffered: Vec<u8>,
    parts: Option<WriteMultipart>,
}

impl ObjectUpload {
    pub(crate) fn new(store: &Store, path: Path, attributes: Attributes) -> Self {
        Self {
            store: store.clone(),
            path,
            attributes,
            size: 0,
            crc: crc32fast::Hasher::new(),
            buffered: Vec::new(),
            parts: None,
        }
    }

    /// Returns the number of bytes written so far.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Appends bytes to the object, and returns their offset, length and checksum.
    ///
    /// # Errors
    /// When the store rejects the object.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<Extent, Error> {
        let extent = Extent::from_bytes(self.size, bytes);
        self.size += extent.length;
        self.crc.update(bytes);
        let error = |source| object_error(&self.path, source);
        if self.parts.is_none() && self.buffered.len() + bytes.len() > PART_BYTES {
            self.store.ensure_writable()?;
            let (objects, options) = (&self.store.objects, self.attributes.clone().into());
            let upload = objects.put_multipart_opts(&self.path, options).await;
            let mut parts = WriteMultipart::new_with_chunk_size(upload.map_err(error)?, PART_BYTES);
            parts.write(&std::mem::take(&mut self.buffered));
            self.parts = Some(parts);
        }
        match &mut self.parts {
            None => self.buffered.extend_from_slice(bytes),
            Some(parts) => {
                let ready = parts.wait_for_capacity(PARTS_IN_FLIGHT).await;
                ready.map_err(error)?;
                parts.write(bytes);
            }
        }
        Ok(extent)
    }

    /// Stores the object, and returns its size and checksum.
    ///
    /// # Errors
    /// When the store rejects the object.
    pub async fn finish(mut self) -> Result<Extent, Error> {
        self.store.ensure_writable()?;
        match self.parts.take() {
            None => {
                let bytes = Bytes::from(std::mem::take(&mut self.buffered));
                let (path, attributes) = (self.path.clone(), self.attributes.clone());
                self.store.put(path, bytes, attributes).await?;
            }
            Some(parts) => {
                let finished = parts.finish().await;
                finished.map_err(|source| object_error(&self.path, source))?;
                let size = usize::try_from(self.size).unwrap_or(usize::MAX);
                self.store.metrics().record_write(size);
            }
        }
        Ok(Extent {
            offset: 0,
            length: self.size,
            crc: self.crc.clone().finalize(),
        })
    }
}

/// Aborts an unfinished multipart upload, because the bucket would otherwise keep its parts and charge for them.
impl Drop for ObjectUpload {
    fn drop(&mut self) {
        if let Some(parts) = self.parts.take()
            && tokio::runtime::Handle::try_current().is_ok()
        {
            let path = self.path.clone();
            Tasks::default().spawn("abort_upload", async move {
                if let Err(error) = parts.abort().await {
                    tracing::warn!(%path, %error, "cannot abort a multipart upload; its parts stay in the bucket until a lifecycle rule deletes them");
                }
                Ok::<_, std::convert::Infallible>(())
            });
        }
    }
}
