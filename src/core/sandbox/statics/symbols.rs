//! Lists the writable statics and the thread-locals of this program, from its ELF symbol table.
//!
//! The table has the layout of the C library's structs, so no parser is needed. Only the names of
//! these few symbols are read, because all names together may have a hundred megabytes.

use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use libc::{Elf64_Ehdr, Elf64_Shdr, Elf64_Sym};

use super::names;
use super::owners::{Owner, Owners};
use crate::overrides::memory::{Place, read_records};

const SHT_SYMTAB: u32 = 2;
const SHN_UNDEF: u16 = 0;
const STT_OBJECT: u8 = 1;
const STT_TLS: u8 = 6;

/// A static with a longer symbol is left out.
const NAME_BYTES_MAX: usize = 4096;

const STRIPPED: &str = "this program has no symbols; set `strip = \"debuginfo\"` in its profile";
const UNREADABLE: &str = "elara cannot read this program's symbols from `/proc/self/exe`";
const NO_LOCK_FILE: &str = "elara has not found this program's `Cargo.lock`, which tells your \
    crates from published ones; run it with Cargo, or in the folder of its package";

pub(super) struct Static {
    pub name: String,
    pub place: Place,
}

pub(super) struct Statics {
    /// Those of the user, and then those of published crates.
    pub all: Vec<Static>,
    pub own_count: usize,
}

impl Statics {
    /// The error is a clause with the reason and the fix.
    pub fn read() -> Result<Self, &'static str> {
        let symbols = writable_symbols().map_err(|_| UNREADABLE)?;
        // `strip --discard-all` leaves a table, but without the statics.
        if !symbols.iter().any(|(symbol, _)| symbol.contains("elara_sandbox")) {
            return Err(STRIPPED);
        }
        let owners = Owners::of_this_program().ok_or(NO_LOCK_FILE)?;

        let mut own = Vec::new();
        let mut published = Vec::new();
        for (symbol, place) in symbols {
            let Some(path) = names::demangled(&symbol) else { continue };
            let list = match owners.of(&path) {
                Owner::User => &mut own,
                Owner::Dependency => &mut published,
                Owner::Ignored => continue,
            };
            list.push(Static { name: names::readable(&path), place });
        }

        let own_count = own.len();
        own.append(&mut published);
        Ok(Self { all: own, own_count })
    }
}

fn writable_symbols() -> io::Result<Vec<(String, Place)>> {
    let file = File::open("/proc/self/exe")?;
    let header = read_records::<Elf64_Ehdr>(&file, 0, 1)?[0];
    let sections = read_records::<Elf64_Shdr>(&file, header.e_shoff, header.e_shnum.into())?;
    let Some(table) = sections.iter().find(|section| section.sh_type == SHT_SYMTAB) else {
        return Ok(Vec::new());
    };
    let names = sections.get(table.sh_link as usize).ok_or(io::ErrorKind::InvalidData)?;
    let count = table.sh_size as usize / size_of::<Elf64_Sym>();

    let mut symbols = Vec::new();
    let mut buffer = [0; NAME_BYTES_MAX];
    for symbol in &read_records::<Elf64_Sym>(&file, table.sh_offset, count)? {
        let place = match symbol.st_info & 0xf {
            _ if symbol.st_shndx == SHN_UNDEF || symbol.st_size == 0 => None,
            STT_OBJECT => Place::of_static(symbol.st_value as usize, symbol.st_size as usize),
            STT_TLS => Place::of_thread_local(symbol.st_value as usize, symbol.st_size as usize),
            _ => None,
        };
        let Some(place) = place else { continue };

        let length = file.read_at(&mut buffer, names.sh_offset + u64::from(symbol.st_name))?;
        if let Ok(name) = CStr::from_bytes_until_nul(&buffer[..length]) {
            symbols.push((name.to_string_lossy().into_owned(), place));
        }
    }
    Ok(symbols)
}
