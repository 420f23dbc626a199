//! The layout of a 64-bit ELF file: the sizes of its headers, and the offsets of their fields.
//!
//! Source: elf(5).

// The file header, `Elf64_Ehdr`.
pub(super) const HEADER_SIZE: usize = 64;
pub(super) const E_TYPE: usize = 16;
pub(super) const E_MACHINE: usize = 18;
pub(super) const E_VERSION: usize = 20;
pub(super) const E_ENTRY: usize = 24;
pub(super) const E_PHOFF: usize = 32;
pub(super) const E_SHOFF: usize = 40;
pub(super) const E_EHSIZE: usize = 52;
pub(super) const E_PHENTSIZE: usize = 54;
pub(super) const E_PHNUM: usize = 56;
pub(super) const E_SHENTSIZE: usize = 58;
pub(super) const E_SHNUM: usize = 60;
pub(super) const E_SHSTRNDX: usize = 62;

// The header of a segment, `Elf64_Phdr`.
pub(super) const PROGRAM_HEADER_SIZE: usize = 56;
pub(super) const P_TYPE: usize = 0;
pub(super) const P_FLAGS: usize = 4;
pub(super) const P_OFFSET: usize = 8;
pub(super) const P_VADDR: usize = 16;
pub(super) const P_PADDR: usize = 24;
pub(super) const P_FILESZ: usize = 32;
pub(super) const P_MEMSZ: usize = 40;
pub(super) const P_ALIGN: usize = 48;

// The header of a section, `Elf64_Shdr`.
pub(super) const SECTION_HEADER_SIZE: usize = 64;
pub(super) const SH_NAME: usize = 0;
pub(super) const SH_FLAGS: usize = 8;
pub(super) const SH_ADDR: usize = 16;
pub(super) const SH_OFFSET: usize = 24;
pub(super) const SH_SIZE: usize = 32;

// The flags of a section that is loaded, and of one with code.
pub(super) const SHF_ALLOC: u64 = 2;
pub(super) const SHF_EXECINSTR: u64 = 4;

/// The size of an `Elf64_Sym`.
pub(super) const SYMBOL_SIZE: usize = 24;

// The tags of the entries in the dynamic section.
pub(super) const DT_HASH: u64 = 4;
pub(super) const DT_STRTAB: u64 = 5;
pub(super) const DT_SYMTAB: u64 = 6;
pub(super) const DT_STRSZ: u64 = 10;
pub(super) const DT_SYMENT: u64 = 11;
pub(super) const DT_SONAME: u64 = 14;
pub(super) const DT_VERSYM: u64 = 0x6fff_fff0;
pub(super) const DT_VERDEF: u64 = 0x6fff_fffc;
