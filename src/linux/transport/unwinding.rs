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
use crate::transport::{Tracee, arch};

/// The greatest size of a file's tables, in bytes. A program can forge their size.
const TABLE_BYTES_MAX: u64 = 256 << 20;

/// The bits of an address. On arm64, the others may hold the signature of a return address.
const ADDRESS_BITS: u64 = (1 << 48) - 1;

/// The registers of a frame that are known, by their numbers in DWARF.
type Known = BTreeMap<u16, u64>;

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
        let (modules, memory) = (modules(&maps), self.memory());
        let mut known = Known::from(arch::for_unwinding(&self.registers));
        let mut address = arch::program_counter(&self.registers).0;
        let (mut frames, mut is_guess) = (Vec::new(), false);
        // Code that was generated at run time has no file, and so no frame in the result.
        for _ in 0..frames_max {
            let module = modules.iter().find(|it| it.mapping(address).is_some());
            frames.extend(module.map(|it| StackFrame {
                file: it.file.to_owned(),
                address: address - it.bias(memory),
                is_guess,
                source: None,
            }));
            let tables =
                module.and_then(|it| it.tables.get_or_init(|| it.read_tables(memory)).as_ref());
            let caller =
                tables.and_then(|it| it.caller(address, &known, memory)).unwrap_or_else(|| {
                    is_guess = true;
                    by_frame_pointer(&known, memory)
                });
            let Caller::At(returns_to @ 1.., registers) = caller else { break };
            // A return address may belong to the line after the call.
            (address, known) = ((returns_to - 1) & ADDRESS_BITS, registers);
        }
        frames
    }
}

enum Caller {
    /// The return address, and the caller's registers.
    At(u64, Known),
    None,
}

/// A frame pointer points to the caller's one, and the return address comes next.
fn by_frame_pointer(known: &Known, memory: Memory) -> Caller {
    let [stack, frame] = arch::DWARF_POINTERS;
    let record = known.get(&frame).filter(|&record| Some(record) >= known.get(&stack));
    let caller = record.and_then(|&record| {
        let words = memory.structure(Pointer(record), 16).ok()?;
        Some(Caller::At(words.get(8), [(stack, record + 16), (frame, words.get(0))].into()))
    });
    caller.unwrap_or(Caller::None)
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
        self.mappings.iter().find(|it| it.contains(&address))
    }

    /// The address of its ELF header.
    fn start(&self) -> Pointer {
        Pointer(self.mappings[0].start)
    }

    /// The difference between its addresses in memory and those of its symbols.
    fn bias(&self, memory: Memory) -> u64 {
        if memory.get(self.start() + 16) == Ok(libc::ET_EXEC) { 0 } else { self.start().0 }
    }

    fn read_tables(&self, memory: Memory) -> Option<Tables> {
        let header = memory.structure(self.start(), 64).ok()?;
        let read =
            |at, length: u64| memory.bytes(Pointer(at), length.min(TABLE_BYTES_MAX) as usize).ok();
        let first = self.start() + header.get::<usize>(32);
        let mut segments = (0..header.get::<u16>(56).into())
            .map_while(|index: usize| memory.structure(first + 56 * index, 56).ok());
        let Some(segment) = segments.find(|it| it.get::<u32>(0) == libc::PT_GNU_EH_FRAME) else {
            // A static program may have no index.
            let section = section(self.file, b".eh_frame")?;
            let at = self.bias(memory).checked_add(section.get(16))?;
            let addresses = BaseAddresses::default().set_eh_frame(at);
            return Some(Tables {
                addresses,
                index: Vec::new(),
                frames: read(at, section.get(32))?,
            });
        };
        let at = self.bias(memory).checked_add(segment.get(16))?;
        let (index, addresses) =
            (read(at, segment.get(40))?, BaseAddresses::default().set_eh_frame_hdr(at));
        let parsed = EhFrameHdr::new(&index, LittleEndian).parse(&addresses, 8).ok()?;
        let at = parsed.eh_frame_ptr().direct().ok()?;
        let frames = read(at, self.mapping(at)?.end - at)?;
        Some(Tables { addresses: addresses.set_eh_frame(at), index, frames })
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
    let header = read(0, 0, 64)?;
    let section = |index: u16| read(header.get(40), 64 * u64::from(index), 64);
    let (names, wanted) = (section(header.get(62))?.get(24), [name, b"\0"].concat());
    let has_name = |it: &Structure| {
        read(names, it.get::<u32>(0).into(), wanted.len()).is_some_and(|it| it.0 == wanted)
    };
    (0..header.get(60)).map_while(section).find(has_name)
}

impl Tables {
    /// `None` if they do not tell.
    fn caller(&self, address: u64, known: &Known, memory: Memory) -> Option<Caller> {
        let mut frames = EhFrame::new(&self.frames, LittleEndian);
        frames.set_vendor(if cfg!(target_arch = "aarch64") {
            Vendor::AArch64
        } else {
            Vendor::Default
        });
        let (addresses, common) = (&self.addresses, EhFrame::cie_from_offset);
        let entry = match EhFrameHdr::new(&self.index, LittleEndian).parse(addresses, 8) {
            Ok(index) => index.table()?.fde_for_address(&frames, addresses, address, common),
            Err(_) => frames.fde_for_address(addresses, address, common),
        };
        let entry = entry.ok()?;
        let mut context = UnwindContext::new();
        let row =
            entry.unwind_info_for_address(&frames, &self.addresses, &mut context, address).ok()?;
        let CfaRule::RegisterAndOffset { register, offset } = row.cfa() else { return None };
        let frame = known.get(&register.0)?.wrapping_add_signed(*offset);
        let mut registers = known.clone();
        for (register, rule) in row.registers() {
            let value = match rule {
                RegisterRule::Offset(offset) => {
                    memory.get(Pointer(frame.wrapping_add_signed(*offset))).ok()
                }
                RegisterRule::Register(other) => known.get(&other.0).copied(),
                RegisterRule::SameValue => known.get(&register.0).copied(),
                _ => None,
            };
            registers.remove(&register.0);
            registers.extend(value.map(|value| (register.0, value)));
        }
        registers.insert(arch::DWARF_POINTERS[0], frame);
        let returns_to = registers.remove(&entry.cie().return_address_register().0);
        Some(returns_to.map_or(Caller::None, |it| Caller::At(it, registers)))
    }
}
