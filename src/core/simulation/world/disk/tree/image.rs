//! A disk image as bytes, so that another process can begin with the same disk.
//!
//! The bytes keep all that a run can depend on: also the numbers of inodes, the order in which free
//! ones are reused, and holes. Only the same build of elara reads them, so they have no version.
//!
//! Equal extents are stored once, and are shared after reading. New databases are often copies
//! of a template. No step works on single bytes, so reading is fast without optimisation.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::world::disk::DiskImage;
use crate::world::disk::extent::Extent;
use crate::world::disk::file::FileContent;
use crate::world::disk::sparse::SparseBytes;
use crate::world::disk::tree::{Directory, FileTree, Inode, InodeId, Names};

const FREE: usize = 0;
const FILE: usize = 1;
const DIRECTORY: usize = 2;
const LINK: usize = 3;

impl DiskImage {
    /// The bytes from which [`from_bytes`](Self::from_bytes) makes an equal image.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let FileTree {
            inodes,
            attributes,
            attribute_changes,
            free,
            pending,
            unlinked,
            name_counts: _,
        } = &*self.0;
        assert!(attribute_changes.is_empty() && pending.is_empty(), "an image is durable");
        let mut writer = Writer::default();

        writer.number(inodes.len());
        for inode in inodes {
            writer.inode(inode);
        }

        writer.number(attributes.len());
        for (inode, value) in attributes {
            writer.id(*inode);
            writer.bytes(value);
        }

        writer.number(free.len());
        for inode in free {
            writer.id(*inode);
        }
        writer.number(*unlinked);
        writer.output
    }

    /// Reads what [`to_bytes`](Self::to_bytes) has written. `None` if the bytes end early or late.
    /// The caller must detect other damage, as with a checksum.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader { rest: bytes, extents: Vec::new() };
        let inodes = reader.list(Reader::inode)?;
        let attributes = reader.list(|reader| Some((reader.id()?, reader.bytes()?.into())))?;

        let mut tree = FileTree {
            inodes,
            attributes: attributes.into_iter().collect(),
            free: reader.list(Reader::id)?,
            unlinked: reader.number()?,
            ..FileTree::default()
        };
        reader.rest.is_empty().then(|| {
            tree.count_names();
            Self(Arc::new(tree))
        })
    }
}

#[derive(Default)]
struct Writer<'a> {
    output: Vec<u8>,
    /// The index of each extent that has been written, by its parts.
    extents: BTreeMap<(u64, &'a [u8]), usize>,
}

impl<'a> Writer<'a> {
    fn number(&mut self, number: usize) {
        self.output.extend_from_slice(&(number as u64).to_le_bytes());
    }

    fn id(&mut self, inode: InodeId) {
        self.number(inode.0 as usize);
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len());
        self.output.extend_from_slice(bytes);
    }

    fn inode(&mut self, inode: &'a Inode) {
        match inode {
            Inode::Free => self.number(FREE),
            Inode::File(content) => {
                self.number(FILE);
                self.file(content);
            }
            Inode::Directory(Directory { cached, platter }) => {
                assert!(cached == platter, "an image is durable");
                self.number(DIRECTORY);
                self.number(cached.len());
                for (name, inode) in cached {
                    self.bytes(name.as_bytes());
                    self.id(*inode);
                }
            }
            Inode::Link(file) => {
                self.number(LINK);
                self.id(*file);
            }
        }
    }

    fn file(&mut self, content: &'a FileContent) {
        self.number(content.unsynced().len_before_append);
        self.number(content.bytes().len());

        let extents = content.bytes().extents();
        self.number(extents.len());
        for (number, extent) in extents {
            self.number(*number);

            // The content follows only an index that is new.
            let next = self.extents.len();
            let index = *self.extents.entry(extent.parts()).or_insert(next);
            self.number(index);
            if index == next {
                let (stored, bytes) = extent.parts();
                self.output.extend_from_slice(&stored.to_le_bytes());
                self.bytes(bytes);
            }
        }
    }
}

struct Reader<'a> {
    rest: &'a [u8],
    extents: Vec<Arc<Extent>>,
}

impl<'a> Reader<'a> {
    fn word(&mut self) -> Option<u64> {
        let (word, rest) = self.rest.split_first_chunk()?;
        self.rest = rest;
        Some(u64::from_le_bytes(*word))
    }

    fn number(&mut self) -> Option<usize> {
        self.word()?.try_into().ok()
    }

    fn id(&mut self) -> Option<InodeId> {
        self.word()?.try_into().ok().map(InodeId)
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let len = self.number()?;
        self.rest.split_off(..len)
    }

    fn list<T>(&mut self, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        (0..self.number()?).map(|_| item(self)).collect()
    }

    fn inode(&mut self) -> Option<Inode> {
        Some(match self.number()? {
            FREE => Inode::Free,
            FILE => {
                let len_before_append = self.number()?;
                let len = self.number()?;
                let bytes = SparseBytes::of_extents(self.list(Self::extent)?, len);
                Inode::File(FileContent::of_image(bytes, len_before_append))
            }
            DIRECTORY => {
                let entry = |reader: &mut Self| {
                    Some((str::from_utf8(reader.bytes()?).ok()?.into(), reader.id()?))
                };
                let names: Names = self.list(entry)?.into_iter().collect();
                Inode::Directory(Directory { cached: names.clone(), platter: names })
            }
            LINK => Inode::Link(self.id()?),
            _ => return None,
        })
    }

    fn extent(&mut self) -> Option<(usize, Arc<Extent>)> {
        let number = self.number()?;
        let index = self.number()?;
        if index == self.extents.len() {
            let extent = Extent::of_parts(self.word()?, self.bytes()?)?;
            self.extents.push(Arc::new(extent));
        }
        Some((number, Arc::clone(self.extents.get(index)?)))
    }
}
