//! The limits of a history, so that a huge one is refused before an allocation fails.
//!
//! A failed allocation aborts the program, and the checkers make many small ones. So the reader
//! estimates the memory that it and a check need, and asks for that much in one piece, which may
//! fail. It frees the piece untouched.

use elara_base::history::Value;
use elara_base::words::with_thousands_separators;

/// The maximum nesting of lists.
pub(super) const DEPTH_MAX: usize = 64;
/// The maximum size of an entry.
const ENTRY_BYTES_MAX: u64 = if cfg!(test) { 1 << 20 } else { 1 << 28 };
/// The maximum number of entries, including the ignored ones.
const ENTRIES_MAX: u64 = if cfg!(test) { 1_000 } else { 100_000_000 };

/// The memory that parsing takes for a byte of an entry, at worst: in a list of single digits.
const MEMORY_PER_BYTE: u64 = 32;
/// The memory that a check takes for an entry, without its value and without a search's states.
const MEMORY_PER_ENTRY: u64 = 1 << 10;
/// A check keeps about this many copies of a value.
const VALUE_COPIES: u64 = 2;
/// The estimate grows by this much between two requests for memory.
const MEMORY_STEP: u64 = 1 << 23;

/// The size of the history so far.
#[derive(Debug, Default)]
pub(super) struct Size {
    entries: u64,
    /// The estimated memory for checking the entries that are kept.
    memory: u64,
    /// The estimate at the last request for memory.
    granted: u64,
}

impl Size {
    /// Counts an entry.
    pub fn count(&mut self) -> Result<(), String> {
        self.entries += 1;
        if self.entries > ENTRIES_MAX {
            let limit = with_thousands_separators(ENTRIES_MAX);
            return Err(format!("the history has more than {limit} entries; split it by key"));
        }
        Ok(())
    }

    /// Adds the memory of an entry with this value.
    pub fn keep(&mut self, value: &Value) -> Result<(), String> {
        self.memory += MEMORY_PER_ENTRY + VALUE_COPIES * heap_bytes(value);
        if self.memory < self.granted + MEMORY_STEP {
            return Ok(());
        }

        self.granted = self.memory;
        if is_available(self.memory + MEMORY_STEP) {
            return Ok(());
        }
        Err("there is not enough memory for the history up to here; split it by key, or allow \
             more memory"
            .to_owned())
    }
}

/// Fails if an entry that has this many bytes so far is too large.
pub(super) fn check_entry_size(bytes: u64) -> Result<(), String> {
    if bytes > ENTRY_BYTES_MAX {
        let limit = ENTRY_BYTES_MAX >> 20;
        return Err(format!("an entry is longer than {limit} MiB; shorten it"));
    }

    let memory = bytes * MEMORY_PER_BYTE;
    if memory > MEMORY_STEP && !is_available(memory + MEMORY_STEP) {
        let size = bytes.div_ceil(1 << 20);
        return Err(format!("there is not enough memory for an entry of {size} MiB; shorten it"));
    }
    Ok(())
}

/// The error for a value that is nested deeper than [`DEPTH_MAX`].
pub(super) fn too_deep() -> String {
    format!("lists are nested more than {DEPTH_MAX} deep; flatten them")
}

fn is_available(bytes: u64) -> bool {
    let mut piece = Vec::<u8>::new();
    let is_reserved = usize::try_from(bytes).is_ok_and(|bytes| piece.try_reserve(bytes).is_ok());
    // The compiler may remove an allocation that nothing uses.
    std::hint::black_box(piece);
    is_reserved
}

fn heap_bytes(value: &Value) -> u64 {
    /// The counters of an `Arc`, and the allocator's header.
    const OVERHEAD: u64 = 32;
    match value {
        Value::Nil | Value::Int(_) => 0,
        Value::Text(text) => OVERHEAD + text.len() as u64,
        Value::List(values) => {
            OVERHEAD + size_of_val(&**values) as u64 + values.iter().map(heap_bytes).sum::<u64>()
        }
    }
}
