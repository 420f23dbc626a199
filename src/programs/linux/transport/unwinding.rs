//! The backtrace of a real thread.
//!
//! Compilers describe each function's frame in the section `.eh_frame`, which even a stripped file
//! has. That leads to the caller exactly. For code without it, such as Go's, the frame pointer is
//! followed, and all further frames count as guesses.
//!
//! Source: the Linux Standard Base, "Exception Frames".

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::FileExt;

use elara_base::node::StackFrame;
use gimli::{
    BaseAddresses, CfaRule, EhFrame, EhFrameHdr, LittleEndian, RegisterRule, UnwindContext,
    UnwindSection, Vendor,
};
use nix::libc;

use crate::memory::{Memory, Pointer, Structure};
use crate::transport::{Tracee, arch, elf};

/// The greatest size of a file's tables, in bytes. A program can forge their size.
const TABLE_BYTES_MAX: u64 = 256 << 20;

/// The bits of an address. On arm64, the others may hold the signature of a return address.
const ADDRESS_BITS: u64 = (1 << 48) - 1;

/// The registers of a frame that are known, by their numbers in DWARF.
type KnownRegisters = BTreeMap<u16, u64>;

/// A file that is mapped into a process.
struct Module<'a> {
    file: &'a str,
    /// Its device and its inode.
    identity: [&'a str; 2],
    mappings: Vec<Range<u64>>,
    tables: OnceCell<Option<Tables>>,
}

/// The sections `.eh_frame_hdr` and `.eh_frame`.
struct Tables {
    addresses: BaseAddresses,
    index: Vec<u8>,
    frames: Vec<u8>,
}

impl Tracee {
    /// Its innermost functions, as far as they can be found.
    pub fn backtrace(&self, frames_max: usize) -> Vec<StackFrame> {
        let maps = fs::read_to_string(format!("/proc/{}/maps", self.leader)).unwrap_or_default();
        let modules = modules(&maps);
        let memory = self.memory();

        let mut known = KnownRegisters::from(arch::for_unwinding(&self.registers));
        let mut address = arch::program_counter(&self.registers).0;
        let mut is_guess = false;
        let mut frames = Vec::new();
        for _ in 0..frames_max {
            // Code that was generated at run time has no file, and so no frame in the result.
            let module = modules.iter().find(|module| module.mapping(address).is_some());
            if let Some(module) = module {
                frames.push(StackFrame {
                    file: module.file.to_owned(),
                    address: address - module.bias(memory),
                    is_guess,
                    source: None,
                });
            }

            let tables = module.and_then(|module| module.tables(memory));
            let exact_caller = tables.and_then(|tables| tables.caller(address, &known, memory));
            is_guess |= exact_caller.is_none();
            let caller = exact_caller.unwrap_or_else(|| by_frame_pointer(&known, memory));
            // A return address of 0 marks the outermost frame.
            let Caller::At(returns_to @ 1.., registers) = caller else { break };

            // A return address may belong to the line after the call, so step back into the call.
            address = (returns_to - 1) & ADDRESS_BITS;
            known = registers;
        }
        frames
    }
}

enum Caller {
    /// The return address, and the caller's registers.
    At(u64, KnownRegisters),
    None,
}

/// Guesses the caller. A frame pointer points to the caller's frame pointer, and the return address
/// comes next.
fn by_frame_pointer(known: &KnownRegisters, memory: Memory) -> Caller {
    let [stack_pointer, frame_pointer] = arch::DWARF_POINTERS;
    let Some(&record) = known.get(&frame_pointer) else { return Caller::None };
    // The stack grows down, so a value below the stack pointer is no frame pointer.
    let is_below_stack = known.get(&stack_pointer).is_some_and(|&top| record < top);
    if is_below_stack {
        return Caller::None;
    }

    let Ok(words) = memory.structure(Pointer(record), 16) else { return Caller::None };
    let registers =
        KnownRegisters::from([(stack_pointer, record + 16), (frame_pointer, words.get(0))]);
    Caller::At(words.get(8), registers)
}

/// The files in the text of `/proc/PID/maps`.
fn modules(maps: &str) -> Vec<Module<'_>> {
    let mappings = maps.lines().filter_map(|line| {
        let (fields, file) = line.split_at(line.find('/')?);
        let [range, _, _, device, inode, ..] = fields.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let (start, end) = range.split_once('-')?;
        let range = u64::from_str_radix(start, 16).ok()?..u64::from_str_radix(end, 16).ok()?;
        Some((file, [device, inode], range))
    });

    let mut modules = Vec::<Module<'_>>::new();
    for (file, identity, range) in mappings {
        match modules.last_mut() {
            Some(last) if last.identity == identity => last.mappings.push(range),
            _ => modules.push(Module {
                file,
                identity,
                mappings: vec![range],
                tables: OnceCell::new(),
            }),
        }
    }
    modules
}

impl Module<'_> {
    fn mapping(&self, address: u64) -> Option<&Range<u64>> {
        self.mappings.iter().find(|mapping| mapping.contains(&address))
    }

    /// The address of its ELF header.
    fn start(&self) -> Pointer {
        Pointer(self.mappings[0].start)
    }

    /// The difference between its addresses in memory and those of its symbols.
    fn bias(&self, memory: Memory) -> u64 {
        let has_fixed_addresses = memory.get(self.start() + elf::E_TYPE) == Ok(libc::ET_EXEC);
        if has_fixed_addresses { 0 } else { self.start().0 }
    }

    fn tables(&self, memory: Memory) -> Option<&Tables> {
        self.tables.get_or_init(|| self.read_tables(memory)).as_ref()
    }

    /// Reads the unwinding tables from the process's memory. `None` if none can be read.
    fn read_tables(&self, memory: Memory) -> Option<Tables> {
        let read =
            |at, length: u64| memory.bytes(Pointer(at), length.min(TABLE_BYTES_MAX) as usize).ok();

        let header = memory.structure(self.start(), elf::HEADER_SIZE).ok()?;
        let first_segment = self.start() + header.get::<usize>(elf::E_PHOFF);
        let segment_count = usize::from(header.get::<u16>(elf::E_PHNUM));
        let index_segment = (0..segment_count)
            .map(|index| first_segment + elf::PROGRAM_HEADER_SIZE * index)
            .map_while(|at| memory.structure(at, elf::PROGRAM_HEADER_SIZE).ok())
            .find(|segment| segment.get::<u32>(elf::P_TYPE) == libc::PT_GNU_EH_FRAME);

        let Some(segment) = index_segment else {
            // A static program may have no index.
            let section = section(self.file, b".eh_frame")?;
            let frames_at = self.bias(memory).checked_add(section.get(elf::SH_ADDR))?;
            return Some(Tables {
                addresses: BaseAddresses::default().set_eh_frame(frames_at),
                index: Vec::new(),
                frames: read(frames_at, section.get(elf::SH_SIZE))?,
            });
        };

        let index_at = self.bias(memory).checked_add(segment.get(elf::P_VADDR))?;
        let index = read(index_at, segment.get(elf::P_MEMSZ))?;
        let addresses = BaseAddresses::default().set_eh_frame_hdr(index_at);

        // The index has the address of `.eh_frame` but not its size, so read the rest of the
        // mapping.
        let parsed = EhFrameHdr::new(&index, LittleEndian).parse(&addresses, 8).ok()?;
        let frames_at = parsed.eh_frame_ptr().direct().ok()?;
        let frames = read(frames_at, self.mapping(frames_at)?.end - frames_at)?;
        Some(Tables { addresses: addresses.set_eh_frame(frames_at), index, frames })
    }
}

/// Whether a real ELF file has the names of all its functions.
#[must_use]
pub fn has_symbol_table(path: &str) -> bool {
    section(path, b".symtab").is_some()
}

/// The header of a section of a real file. Source: elf(5).
fn section(path: &str, name: &[u8]) -> Option<Structure> {
    let file = File::open(path).ok()?;
    let read = |at: u64, offset: u64, length| {
        let mut bytes = Structure::zeroed(length);
        file.read_exact_at(&mut bytes.0, at.checked_add(offset)?).ok().map(|()| bytes)
    };

    let header = read(0, 0, elf::HEADER_SIZE)?;
    let section_header = |index: u16| {
        let offset = elf::SECTION_HEADER_SIZE as u64 * u64::from(index);
        read(header.get(elf::E_SHOFF), offset, elf::SECTION_HEADER_SIZE)
    };

    let names_at = section_header(header.get(elf::E_SHSTRNDX))?.get(elf::SH_OFFSET);
    let wanted = [name, b"\0"].concat();
    let has_name = |section: &Structure| {
        let name_offset = section.get::<u32>(elf::SH_NAME).into();
        read(names_at, name_offset, wanted.len()).is_some_and(|found| found.0 == wanted)
    };
    (0..header.get(elf::E_SHNUM)).map_while(section_header).find(has_name)
}

impl Tables {
    /// The caller of the function at `address`. `None` if the tables do not describe its frame.
    fn caller(&self, address: u64, known: &KnownRegisters, memory: Memory) -> Option<Caller> {
        let mut frames = EhFrame::new(&self.frames, LittleEndian);
        frames.set_vendor(if cfg!(target_arch = "aarch64") {
            Vendor::AArch64
        } else {
            Vendor::Default
        });

        let addresses = &self.addresses;
        let get_cie = EhFrame::cie_from_offset;
        // Find the function's entry (FDE): through the index, or else by a linear search.
        let entry = match EhFrameHdr::new(&self.index, LittleEndian).parse(addresses, 8) {
            Ok(index) => index.table()?.fde_for_address(&frames, addresses, address, get_cie),
            Err(_) => frames.fde_for_address(addresses, address, get_cie),
        };
        let entry = entry.ok()?;

        // The canonical frame address (CFA) is the caller's stack pointer.
        let mut context = UnwindContext::new();
        let row =
            entry.unwind_info_for_address(&frames, &self.addresses, &mut context, address).ok()?;
        let CfaRule::RegisterAndOffset { register, offset } = row.cfa() else { return None };
        let frame_address = known.get(&register.0)?.wrapping_add_signed(*offset);

        // The row says where the function has saved each register of its caller.
        let mut registers = known.clone();
        for (register, rule) in row.registers() {
            let value = match rule {
                RegisterRule::Offset(offset) => {
                    memory.get(Pointer(frame_address.wrapping_add_signed(*offset))).ok()
                }
                RegisterRule::Register(other) => known.get(&other.0).copied(),
                RegisterRule::SameValue => known.get(&register.0).copied(),
                _ => None,
            };
            match value {
                Some(value) => registers.insert(register.0, value),
                None => registers.remove(&register.0),
            };
        }
        let [stack_pointer, _] = arch::DWARF_POINTERS;
        registers.insert(stack_pointer, frame_address);

        let returns_to = registers.remove(&entry.cie().return_address_register().0);
        Some(returns_to.map_or(Caller::None, |address| Caller::At(address, registers)))
    }
}
