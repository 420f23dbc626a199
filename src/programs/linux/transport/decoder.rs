//! The layout of an instruction of x86-64: its length, its opcode, and its operand in memory.
//!
//! Source: Intel's Software Developer's Manual, volume 2, chapter 2 and appendix A.

#![cfg_attr(
    not(target_arch = "x86_64"),
    allow(dead_code, reason = "only x86-64 has operands here")
)]

/// The greatest length of an instruction.
pub(super) const LENGTH_MAX: usize = 15;

/// The bytes that follow each opcode of one byte, and each that begins with `0f`.
///
/// ```text
///   .  nothing     1, 2, 4, 8  as many bytes     z  2 or 4 bytes       v  2, 4 or 8 bytes
///   m  ModR/M      b  ModR/M and 1 byte          Z  ModR/M and z       t, T  b or Z for `test`,
///                                                                            else m
///   p  a prefix    -  invalid, or useless to an ordinary program, and so a sign of data
/// ```
const FORMS: [&[u8; 256]; 2] = [
    b"mmmm1z--mmmm1z--mmmm1z--mmmm1z--mmmm1zp-mmmm1zp-mmmm1zp-mmmm1zp-\
      pppppppppppppppp................---mppppzZ1b----1111111111111111\
      bZ-bmmmmmmmmmmmm..........-.....8888....1z......11111111vvvvvvvv\
      bb2.--bZ-.--.1--mmmm----mmmmmmmm1111----44-1----p-pp..tT..--..mm",
    b"mmmm-.-----.-m--mmmmmmmmmmmmmmmm--------mmmmmmmm-.-.------------\
      mmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmbbbbmmm.mmmmmmmm\
      4444444444444444mmmmmmmmmmmmmmmm...mbmmm..-mbmmmmmmmmmmmmmbmmmmm\
      mmbmbbbm........mmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmmm",
];

#[derive(Clone, Copy, Debug)]
pub(super) struct Instruction<'a> {
    pub length: usize,
    pub prefixes: &'a [u8],
    /// With its escape bytes, or its VEX or EVEX prefix.
    pub opcode: &'a [u8],
    /// The ModR/M byte, the SIB byte and the displacement, as far as it has them.
    pub operand: &'a [u8],
    /// The bits W, R, X and B of a REX prefix; of a VEX or EVEX prefix, the last three.
    pub rex: u8,
}

/// The first instruction of the code. `None` if it is invalid or incomplete.
pub(super) fn decode(code: &[u8]) -> Option<Instruction<'_>> {
    let code = &code[..code.len().min(LENGTH_MAX)];
    let prefix_count = code.iter().position(|&byte| FORMS[0][usize::from(byte)] != b'p')?;
    let (prefixes, rest) = code.split_at(prefix_count);
    // A REX prefix is `40` to `4f`, and counts only directly before the opcode.
    let rex = match prefixes.last() {
        Some(byte @ 0x40..=0x4f) => byte & 15,
        _ => 0,
    };

    // The escape bytes select the opcode map. `c5` and `c4` begin a VEX prefix, and `62` an EVEX
    // prefix.
    let (opcode_length, map, rex) = match *rest {
        [0x0f, 0x38, ..] => (3, 2, rex),
        [0x0f, 0x3a, ..] => (3, 3, rex),
        [0x0f, ..] => (2, 1, rex),
        [0xc5, ..] => (3, 1, 0),
        [0xc4, bits, ..] => (4, bits & 31, !bits >> 5),
        [0x62, bits, ..] => (5, bits & 7, !bits >> 5),
        _ => (1, 0, rex),
    };

    let (opcode, rest) = rest.split_at_checked(opcode_length)?;
    // The form is a character of the legend of `FORMS`.
    let form = match map {
        0 | 1 => FORMS[usize::from(map)][usize::from(*opcode.last()?)],
        2 | 5 | 6 => b'm',
        3 => b'b',
        _ => return None,
    };
    let has_operand = b"mbZtT".contains(&form);
    let operand = if has_operand { rest.get(..operand_length(rest)?)? } else { &[] };

    let mut instruction = Instruction { length: 0, prefixes, opcode, operand, rex };
    let immediate = match form {
        b'.' | b'm' => 0,
        // These opcodes are `test` only if the middle field of the ModR/M byte is 0 or 1.
        b't' | b'T' if operand[0] & 0x30 != 0 => 0,
        b'b' | b't' => 1,
        b'z' | b'Z' | b'T' => instruction.operand_size().min(4),
        b'v' => instruction.operand_size(),
        b'1'..=b'8' => usize::from(form - b'0'),
        _ => return None,
    };

    instruction.length = prefixes.len() + opcode.len() + operand.len() + immediate;
    (instruction.length <= code.len()).then_some(instruction)
}

/// The length of the ModR/M byte, the SIB byte and the displacement at the start of `code`.
fn operand_length(code: &[u8]) -> Option<usize> {
    // The top two bits are the mode. Mode 3 names a register; otherwise, 4 in the lowest three bits
    // means that a SIB byte follows.
    let modrm = *code.first()?;
    let mode = modrm >> 6;
    let has_sib = mode != 3 && modrm & 7 == 4;

    let base = if has_sib { code.get(1)? & 7 } else { modrm & 7 };
    // In mode 0, base 5 stands for a displacement of 4 bytes without a base register.
    let displacement = match (mode, base) {
        (0, 5) | (2, _) => 4,
        (1, _) => 1,
        _ => 0,
    };
    Some(1 + usize::from(has_sib) + displacement)
}

impl Instruction<'_> {
    /// In bytes, for an opcode whose default is 4.
    pub fn operand_size(&self) -> usize {
        const REX_W: u8 = 0b1000;
        const OPERAND_SIZE_PREFIX: u8 = 0x66;

        if self.rex & REX_W != 0 {
            8
        } else if self.prefixes.contains(&OPERAND_SIZE_PREFIX) {
            2
        } else {
            4
        }
    }

    /// The number of the register in the lowest bits of its ModR/M or SIB byte.
    pub fn base_register(&self, byte: u8) -> usize {
        usize::from((byte & 7) | ((self.rex & 1) << 3))
    }

    /// The address of its memory operand, without the segment's base. `at` is the address of the
    /// instruction itself. `None` if it has no such operand. EVEX scales a short displacement,
    /// which this does not.
    pub fn address(&self, at: u64, registers: &[u64; 16]) -> Option<u64> {
        let modrm = *self.operand.first()?;
        let mode = modrm >> 6;
        // In mode 3 the operand is a register.
        if mode == 3 {
            return None;
        }

        // `byte` names the base: it is the SIB byte if there is one, and otherwise the ModR/M byte.
        let has_sib = modrm & 7 == 4;
        let (&byte, displacement) = self.operand[usize::from(has_sib)..].split_first()?;

        // In mode 0, base 5 means no base in a SIB byte, and otherwise the next instruction.
        let base = match (mode, byte & 7) {
            (0, 5) if has_sib => 0,
            (0, 5) => at + self.length as u64,
            _ => registers[self.base_register(byte)],
        };
        // A SIB byte has the scale in its top two bits, and then the index register; 4 means none.
        let index_register = usize::from(((byte >> 3) & 7) | ((self.rex & 2) << 2));
        let has_index = has_sib && index_register != 4;
        let index = if has_index { registers[index_register] << (byte >> 6) } else { 0 };
        let displacement = match *displacement {
            [short] => i32::from(short as i8),
            _ => displacement.try_into().map_or(0, i32::from_le_bytes),
        };
        Some(base.wrapping_add(index).wrapping_add_signed(displacement.into()))
    }
}

#[cfg(target_arch = "x86_64")]
#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// `objdump` comes with the linker. The C library has code for each generation of processors.
    #[test]
    fn lengths_and_relative_addresses_in_the_c_library_are_those_of_objdump() {
        let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
        let library = maps.split_whitespace().find(|word| word.contains("/libc.so")).unwrap();
        let listing = Command::new("objdump").args(["-d", "--insn-width=15", library]).output();
        let listing = String::from_utf8(listing.expect("binutils is installed").stdout).unwrap();
        let number = |text: &str| u64::from_str_radix(text.trim_matches([' ', ':']), 16).unwrap();

        let mut count = 0;
        for line in listing.lines() {
            let [at, code, text] = line.split('\t').collect::<Vec<_>>()[..] else { continue };
            let code: Vec<u8> =
                code.split_ascii_whitespace().map(|byte| number(byte) as u8).collect();

            // `objdump` joins `fwait` with the next instruction.
            let length = if code[0] == 0x9b { 1 } else { code.len() };
            let instruction = decode(&code).expect(line);
            assert_eq!(instruction.length, length, "{line}");

            // A comment has the target of an address that is relative to the instruction.
            if let Some((_, comment)) = text.split_once("# ")
                && let Some((target, _)) = comment.split_once(' ')
            {
                assert_eq!(
                    instruction.address(number(at), &[0; 16]),
                    Some(number(target)),
                    "{line}"
                );
            }
            count += 1;
        }
        assert!(count > 100_000, "{count}");
    }
}
