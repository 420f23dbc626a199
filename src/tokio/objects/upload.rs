//! A multipart upload across the network.
//!
//! A [`MultipartUpload`] orders its parts by the calls of `put_part`, but their requests may
//! overtake each other or be lost. So the client numbers them, and the store passes them on in that
//! order when the upload is completed.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use object_store::path::Path;
use object_store::{Error, MultipartUpload, PutPayload, PutResult, Result, UploadPart};
use tokio::sync::Mutex;

use crate::Remote;

/// The store's side of an upload. Only calls use it.
#[derive(Clone)]
pub(super) struct Parts(Arc<Mutex<StoredUpload>>);

struct StoredUpload {
    upload: Box<dyn MultipartUpload>,
    /// The parts that have arrived and are not passed on yet, by their numbers.
    arrived: BTreeMap<usize, PutPayload>,
}

impl Parts {
    pub fn of(upload: Box<dyn MultipartUpload>) -> Self {
        Self(Arc::new(Mutex::new(StoredUpload { upload, arrived: BTreeMap::new() })))
    }

    async fn complete(&self) -> Result<PutResult> {
        let stored = &mut *self.0.lock().await;
        while let Some(part) = stored.arrived.first_entry() {
            stored.upload.put_part(part.get().clone()).await?;
            part.remove();
        }
        stored.upload.complete().await
    }
}

/// The client's side of an upload.
pub(super) struct RemoteUpload<T> {
    remote: Remote<T>,
    path: Path,
    parts: Parts,
    /// The number of parts so far.
    count: usize,
    /// The number of parts that the store has acknowledged.
    acknowledged: Arc<AtomicUsize>,
}

impl<T> RemoteUpload<T> {
    pub fn new(remote: Remote<T>, path: Path, parts: Parts) -> Self {
        Self { remote, path, parts, count: 0, acknowledged: Arc::default() }
    }
}

#[async_trait]
impl<T: 'static> MultipartUpload for RemoteUpload<T> {
    fn put_part(&mut self, data: PutPayload) -> UploadPart {
        let number = self.count;
        self.count += 1;

        let label = format!("put-part {} number {number}", self.path);
        let parts = self.parts.clone();
        let put = async move |_: &T| {
            parts.0.lock().await.arrived.insert(number, data);
            Ok(())
        };

        let remote = self.remote.clone();
        let acknowledged = Arc::clone(&self.acknowledged);
        Box::pin(async move {
            remote.forward(label, put).await?;
            acknowledged.fetch_add(1, Ordering::Relaxed);
            Ok(())
        })
    }

    async fn complete(&mut self) -> Result<PutResult> {
        // A client of S3 needs the ETag of each part, so it is not enough that a part has arrived.
        let missing = self.count - self.acknowledged.load(Ordering::Relaxed);
        if missing > 0 {
            let source = format!("{missing} of {} parts are not acknowledged", self.count).into();
            return Err(Error::Generic { store: "remote", source });
        }

        let label = format!("complete-upload {}", self.path);
        let parts = self.parts.clone();
        self.remote.forward(label, async move |_| parts.complete().await).await
    }

    async fn abort(&mut self) -> Result<()> {
        let label = format!("abort-upload {}", self.path);
        let parts = self.parts.clone();
        self.remote.forward(label, async move |_| parts.0.lock().await.upload.abort().await).await
    }
}

impl<T> fmt::Debug for RemoteUpload<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an upload of {} to {}", self.path, self.remote)
    }
}
