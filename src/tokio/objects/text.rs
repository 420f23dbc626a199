//! The labels and the results of calls to an object store, as explanations show them.

use std::fmt;

use bytes::Bytes;
use elara_base::words::count_of;
use object_store::multipart::PartId;
use object_store::path::Path;
use object_store::{
    Error, GetOptions, ListResult, MultipartId, ObjectMeta, PutMode, PutPayload, PutResult, Result,
};

use crate::objects::Object;
use crate::objects::upload::Parts;

/// A longer content is shown by its size.
const CONTENT_BYTES_MAX: usize = 100;
/// A longer listing is shown by its size and its last name.
const NAMES_MAX: usize = 3;

/// For example `put log/7 = "add 5" if absent`.
pub(super) fn put_label(path: &Path, payload: &PutPayload, mode: &PutMode) -> String {
    let condition = match mode {
        PutMode::Overwrite => String::new(),
        PutMode::Create => " if absent".to_owned(),
        PutMode::Update(version) => match (&version.e_tag, &version.version) {
            (Some(tag), _) => format!(" if etag {}", bare(tag)),
            (None, Some(version)) => format!(" if version {version}"),
            (None, None) => " if unchanged, without an etag".to_owned(),
        },
    };
    format!("put {path} = {}{condition}", content(payload.as_ref()))
}

/// For example `get log/7`, or `head manifest unless etag 3`.
pub(super) fn get_label(path: &Path, options: &GetOptions) -> String {
    let method = if options.head { "head" } else { "get" };
    let parts = [
        Some(format!("{method} {path}")),
        options.range.as_ref().map(|range| format!("at {range}")),
        options.version.as_ref().map(|version| format!("in version {version}")),
        options.if_match.as_ref().map(|tag| format!("if etag {}", bare(tag))),
        options.if_none_match.as_ref().map(|tag| format!("unless etag {}", bare(tag))),
        options.if_modified_since.map(|time| format!("if modified since {time}")),
        options.if_unmodified_since.map(|time| format!("unless modified since {time}")),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

pub(super) fn write_result<R: Summary>(
    result: &Result<R>,
    text: &mut dyn fmt::Write,
) -> fmt::Result {
    match result {
        Ok(value) => text.write_str(&value.summary()),
        Err(Error::NotFound { .. }) => text.write_str("not found"),
        Err(Error::AlreadyExists { .. }) => text.write_str("refused, it already exists"),
        Err(Error::Precondition { .. }) => text.write_str("refused, the condition is false"),
        Err(Error::NotModified { .. }) => text.write_str("not modified"),
        Err(other) => write!(text, "error: {other}"),
    }
}

/// The successful result of a call.
pub(super) trait Summary {
    fn summary(&self) -> String {
        "ok".to_owned()
    }
}

impl Summary for () {}
impl Summary for Parts {}
impl Summary for PartId {}

impl Summary for MultipartId {
    fn summary(&self) -> String {
        format!("ok, id {self}")
    }
}

impl Summary for PutResult {
    fn summary(&self) -> String {
        with_tag("ok".to_owned(), self.e_tag.as_deref())
    }
}

impl Summary for Object {
    fn summary(&self) -> String {
        let meta = &self.head.meta;
        let found =
            if self.body.is_empty() { count_of(meta.size, "byte") } else { content(&self.body) };
        with_tag(found, meta.e_tag.as_deref())
    }
}

impl Summary for Vec<Bytes> {
    fn summary(&self) -> String {
        size(self)
    }
}

impl Summary for Vec<ObjectMeta> {
    fn summary(&self) -> String {
        names(&self.iter().map(|object| &object.location).collect::<Vec<_>>())
    }
}

impl Summary for ListResult {
    fn summary(&self) -> String {
        let objects = self.objects.iter().map(|object| &object.location);
        names(&self.common_prefixes.iter().chain(objects).collect::<Vec<_>>())
    }
}

fn names(paths: &[&Path]) -> String {
    let names: Vec<&str> = paths.iter().map(AsRef::as_ref).collect();
    match names.last() {
        Some(last) if names.len() > NAMES_MAX => {
            format!("{} names, the last is {last}", names.len())
        }
        Some(_) => names.join(", "),
        None => "nothing".to_owned(),
    }
}

/// A short text in quotes, or else the size of the content.
fn content(chunks: &[Bytes]) -> String {
    let bytes = || chunks.iter().flatten().copied();
    let is_text = |byte: u8| byte.is_ascii_graphic() || byte == b' ';
    if (1..=CONTENT_BYTES_MAX).contains(&length(chunks)) && bytes().all(is_text) {
        return format!("\"{}\"", bytes().map(char::from).collect::<String>());
    }
    size(chunks)
}

fn size(chunks: &[Bytes]) -> String {
    count_of(length(chunks) as u64, "byte")
}

fn length(chunks: &[Bytes]) -> usize {
    chunks.iter().map(Bytes::len).sum()
}

fn with_tag(text: String, tag: Option<&str>) -> String {
    match tag {
        Some(tag) => format!("{text}, etag {}", bare(tag)),
        None => text,
    }
}

/// An etag without the quotes that HTTP puts around it.
fn bare(tag: &str) -> &str {
    tag.trim_matches('"')
}
