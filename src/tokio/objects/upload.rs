//! A multipart upload across the network.
//!
//! A [`MultipartUpload`] orders its parts by the calls of `put_part`, but their requests may
//! overtake each other or be lost. So the client numbers them, and the store passes them on in that
//! order when the upload is completed.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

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
    /// The number of parts that `upload` has.
    passed_on: usize,
}

impl Parts {
    pub fn of(upload: Box<dyn MultipartUpload>) -> Self {
        Self(Arc::new(Mutex::new(StoredUpload { upload, arrived: BTreeMap::new(), passed_on: 0 })))
    }

    /// Completes an upload of `count` parts. It fails if one of them has not arrived.
    async fn complete(&self, count: usize) -> Result<PutResult> {
        let stored = &mut *self.0.lock().await;
        for number in stored.passed_on..count {
            let Some(part) = stored.arrived.remove(&number) else {
                let source = format!("part {number} of the upload has not arrived").into();
                return Err(Error::Generic { store: "remote", source });
            };
            stored.upload.put_part(part).await?;
            stored.passed_on += 1;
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
}

impl<T> RemoteUpload<T> {
    pub const fn new(remote: Remote<T>, path: Path, parts: Parts) -> Self {
        Self { remote, path, parts, count: 0 }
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
        Box::pin(async move { remote.forward(label, put).await })
    }

    async fn complete(&mut self) -> Result<PutResult> {
        let label = format!("complete-upload {}", self.path);
        let parts = self.parts.clone();
        let count = self.count;
        self.remote.forward(label, async move |_| parts.complete(count).await).await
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
