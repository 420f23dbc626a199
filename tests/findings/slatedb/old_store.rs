//! The `ObjectStore` of `object_store` 0.12, which SlateDB 0.12.1 needs, on elara's adapter for the
//! current one. It only converts types.

use std::fmt;

use async_trait::async_trait;
use elara_tokio::Remote;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, TryStreamExt};
use object_store::memory::InMemory;
use object_store::{self as current, ObjectStore as _, ObjectStoreExt as _};
use old::object_store::path::Path;
use old::object_store::{
    Attribute, Attributes, Error, GetOptions, GetRange, GetResult, GetResultPayload, ListResult,
    MultipartUpload, ObjectMeta, ObjectStore, PutMode, PutMultipartOptions, PutOptions, PutPayload,
    PutResult, Result,
};

#[derive(Debug)]
pub struct OldStore(pub Remote<InMemory>);

#[async_trait]
impl ObjectStore for OldStore {
    async fn put_opts(
        &self,
        path: &Path,
        data: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        let mode = match options.mode {
            PutMode::Overwrite => current::PutMode::Overwrite,
            PutMode::Create => current::PutMode::Create,
            PutMode::Update(old) => current::PutMode::Update(current::UpdateVersion {
                e_tag: old.e_tag,
                version: old.version,
            }),
        };

        // SlateDB recognises its own puts by their metadata.
        let mut attributes = current::Attributes::new();
        for (attribute, value) in &options.attributes {
            if let Attribute::Metadata(name) = attribute {
                attributes
                    .insert(current::Attribute::Metadata(name.clone()), value.to_string().into());
            }
        }

        let options = current::PutOptions { mode, attributes, ..Default::default() };
        let put = self.0.put_opts(&new_path(path), data.into_iter().collect(), options).await;
        let current::PutResult { e_tag, version, .. } = put.map_err(old_error)?;
        Ok(PutResult { e_tag, version })
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        let range = options.range.map(|range| match range {
            GetRange::Bounded(range) => current::GetRange::Bounded(range),
            GetRange::Offset(offset) => current::GetRange::Offset(offset),
            GetRange::Suffix(length) => current::GetRange::Suffix(length),
        });
        let GetOptions { if_match, if_none_match, head, .. } = options;
        let options =
            current::GetOptions { if_match, if_none_match, range, head, ..Default::default() };
        let object = self.0.get_opts(&new_path(path), options).await.map_err(old_error)?;

        let mut attributes = Attributes::new();
        for (attribute, value) in &object.attributes {
            if let current::Attribute::Metadata(name) = attribute {
                attributes.insert(Attribute::Metadata(name.clone()), value.to_string().into());
            }
        }

        Ok(GetResult {
            meta: old_meta(object.meta.clone()),
            range: object.range.clone(),
            attributes,
            payload: GetResultPayload::Stream(object.into_stream().map_err(old_error).boxed()),
        })
    }

    async fn delete(&self, path: &Path) -> Result<()> {
        self.0.delete(&new_path(path)).await.map_err(old_error)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.0.list(prefix.map(new_path).as_ref()).map_ok(old_meta).map_err(old_error).boxed()
    }

    // SlateDB calls none of the others in this test.

    async fn put_multipart_opts(
        &self,
        _: &Path,
        _: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        unreachable!("all tables are small")
    }

    async fn list_with_delimiter(&self, _: Option<&Path>) -> Result<ListResult> {
        unreachable!("SlateDB lists whole folders")
    }

    async fn copy(&self, _: &Path, _: &Path) -> Result<()> {
        unreachable!("only clones of a database copy")
    }

    async fn copy_if_not_exists(&self, _: &Path, _: &Path) -> Result<()> {
        unreachable!("only clones of a database copy")
    }
}

impl fmt::Display for OldStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

fn new_path(path: &Path) -> current::path::Path {
    path.as_ref().into()
}

fn old_meta(meta: current::ObjectMeta) -> ObjectMeta {
    let current::ObjectMeta { location, last_modified, size, e_tag, version } = meta;
    ObjectMeta { location: location.as_ref().into(), last_modified, size, e_tag, version }
}

fn old_error(error: current::Error) -> Error {
    match error {
        current::Error::NotFound { path, source } => Error::NotFound { path, source },
        current::Error::AlreadyExists { path, source } => Error::AlreadyExists { path, source },
        current::Error::Precondition { path, source } => Error::Precondition { path, source },
        current::Error::NotModified { path, source } => Error::NotModified { path, source },
        other => Error::Generic { store: "remote", source: other.into() },
    }
}
