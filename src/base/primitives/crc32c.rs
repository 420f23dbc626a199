//! CRC-32C, the checksum of data on disks.
//!
//! It is the cyclic redundancy check with Castagnoli's polynomial (Castagnoli, Bräuer, Herrmann, *Optimization of cyclic
//! redundancy-check codes*, IEEE Transactions on Communications 41(6), 1993), as in iSCSI (RFC 3720, 12.1), ext4 and most
//! write-ahead logs. It detects every error of up to 3 bits (in records of at most 655 bytes, of up to 5 bits), and every burst
//! of up to 32 bits. It misses other damage, such as a torn sector, with probability 2^-32. It does not resist an adversary.
//!
//! The code processes eight bytes at a time with eight tables ("slicing-by-8", Kounavis and Berry, ISCC 2005). The
//! tables are computed at compile time, and no processor-specific instruction is needed.

/// The polynomial 0x1edc6f41, bits reversed.
const POLYNOMIAL: u32 = 0x82f6_3b78;

static TABLES: [[u32; 256]; 8] = tables();

/// The CRC-32C of `bytes`.
#[must_use]
pub fn crc32c(bytes: &[u8]) -> u32 {
    extend(0, bytes)
}

/// The CRC-32C of earlier data, whose CRC-32C is `checksum`, followed by `bytes`.
#[must_use]
pub fn extend(checksum: u32, bytes: &[u8]) -> u32 {
    let mut state = !checksum;
    let mut chunks = bytes.chunks_exact(8);
    for chunk in &mut chunks {
        let word = u64::from_le_bytes(chunk.try_into().expect("a chunk of 8 bytes"));
        let word = word ^ u64::from(state);
        state = 0;
        for (position, table) in TABLES.iter().rev().enumerate() {
            state ^= table[(word >> (8 * position)) as usize & 0xff];
        }
    }
    for &byte in chunks.remainder() {
        state = TABLES[0][(state as u8 ^ byte) as usize] ^ (state >> 8);
    }
    !state
}

/// `tables[n][byte]` is the effect on the state of `byte` followed by `n` zero bytes.
const fn tables() -> [[u32; 256]; 8] {
    let mut tables = [[0; 256]; 8];
    let mut byte = 0;
    while byte < 256 {
        let mut state = byte as u32;
        let mut bit = 0;
        while bit < 8 {
            state = if state & 1 == 1 { (state >> 1) ^ POLYNOMIAL } else { state >> 1 };
            bit += 1;
        }
        tables[0][byte] = state;
        byte += 1;
    }
    let mut position = 1;
    while position < 8 {
        byte = 0;
        while byte < 256 {
            let before = tables[position - 1][byte];
            tables[position][byte] = tables[0][(before & 0xff) as usize] ^ (before >> 8);
            byte += 1;
        }
        position += 1;
    }
    tables
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_known_answers_of_rfc_3720_b_4_hold() {
        let ascending: Vec<u8> = (0..32).collect();
        let descending: Vec<u8> = (0..32).rev().collect();
        assert_eq!(crc32c(&[0; 32]), 0x8a91_36aa);
        assert_eq!(crc32c(&[0xff; 32]), 0x62a8_ab43);
        assert_eq!(crc32c(&ascending), 0x46dd_794e);
        assert_eq!(crc32c(&descending), 0x113f_db5c);
    }

    #[test]
    fn the_standard_check_value_holds() {
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
        assert_eq!(crc32c(b""), 0);
    }

    #[test]
    fn a_checksum_may_be_computed_in_parts_of_any_length() {
        let bytes: Vec<u8> = (0..100u8).map(|n| n.wrapping_mul(7)).collect();
        for split in 0..=bytes.len() {
            let (head, tail) = bytes.split_at(split);
            assert_eq!(extend(crc32c(head), tail), crc32c(&bytes), "split at {split}");
        }
    }
}
