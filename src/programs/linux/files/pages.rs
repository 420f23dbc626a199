//! Sparse bytes in elara's memory.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use crate::memory::PAGE;

/// A number of bytes that several [`Pages`] use together.
pub(super) type Usage = Rc<Cell<u64>>;

/// A sparse file without an end. Bytes that were never written are zero, and take no space.
#[derive(Debug, Default)]
pub(crate) struct Pages {
    /// By their offset.
    pages: BTreeMap<u64, Box<[u8]>>,
    usage: Usage,
}

impl Pages {
    pub(super) const fn new(usage: Usage) -> Self {
        Self { pages: BTreeMap::new(), usage }
    }

    pub fn data_bytes(&self) -> u64 {
        self.pages.len() as u64 * PAGE
    }

    pub fn read(&self, offset: u64, buffer: &mut [u8]) {
        for PagePiece { page, in_page, in_buffer } in pieces(offset, buffer.len()) {
            match self.pages.get(&page) {
                Some(bytes) => buffer[in_buffer].copy_from_slice(&bytes[in_page]),
                None => buffer[in_buffer].fill(0),
            }
        }
    }

    pub fn write(&mut self, offset: u64, bytes: &[u8]) {
        for PagePiece { page, in_page, in_buffer } in pieces(offset, bytes.len()) {
            let allocate = || {
                self.usage.set(self.usage.get() + PAGE);
                vec![0; PAGE as usize].into()
            };
            let stored = self.pages.entry(page).or_insert_with(allocate);
            stored[in_page].copy_from_slice(&bytes[in_buffer]);
        }
    }

    /// Makes all bytes from `size` on zero.
    pub fn truncate(&mut self, size: u64) {
        let dropped = self.pages.split_off(&size).len() as u64 * PAGE;
        assert!(dropped <= self.usage.get(), "each page was counted");
        self.usage.set(self.usage.get() - dropped);

        if let Some(last) = self.pages.get_mut(&(size - size % PAGE)) {
            last[(size % PAGE) as usize..].fill(0);
        }
    }

    /// The first run of pages that ends after `offset`.
    pub fn next_data(&self, offset: u64) -> Option<Range<u64>> {
        let mut pages = self.pages.range(offset - offset % PAGE..).map(|(page, _)| *page);
        let first = pages.next()?;

        let mut end = first + PAGE;
        while pages.next() == Some(end) {
            end += PAGE;
        }
        Some(first.max(offset)..end)
    }
}

impl Drop for Pages {
    fn drop(&mut self) {
        self.truncate(0);
    }
}

/// The part of a transfer that falls into one page.
struct PagePiece {
    /// The offset of the page in the file.
    page: u64,
    in_page: Range<usize>,
    in_buffer: Range<usize>,
}

/// Splits a transfer at the ends of pages.
fn pieces(offset: u64, length: usize) -> impl Iterator<Item = PagePiece> {
    let end = offset + length as u64;
    (offset - offset % PAGE..end).step_by(PAGE as usize).map(move |page| {
        let from = page.max(offset);
        let to = end.min(page + PAGE);
        let relative_to = |start| (from - start) as usize..(to - start) as usize;
        PagePiece { page, in_page: relative_to(page), in_buffer: relative_to(offset) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holes_take_no_space_and_truncated_bytes_do_not_come_back() {
        let usage = Usage::default();
        let mut pages = Pages::new(Rc::clone(&usage));

        pages.write(10 * PAGE - 2, b"abcd");
        assert_eq!((pages.next_data(0), usage.get()), (Some(9 * PAGE..11 * PAGE), 2 * PAGE));

        pages.truncate(10 * PAGE - 1);
        let mut bytes = [1; 5];
        pages.read(10 * PAGE - 3, &mut bytes);
        assert_eq!(&bytes, b"\0a\0\0\0");

        drop(pages);
        assert_eq!(usage.get(), 0);
    }
}
