//! The files in `/proc` that describe a process's memory, which only the real kernel has: `maps`
//! and `auxv`. Details of the real machine in them are replaced. See proc(5) and getauxval(3).

use std::ffi::OsStr;
use std::io::Write as _;
use std::os::unix::ffi::OsStrExt;

use nix::libc;

use crate::identity::{GROUP, USER};
use crate::inputs::visible_path;

/// The column at which the name of a mapping begins.
const NAME_COLUMN: usize = 73;

/// Rewrites the real `maps`. Files are numbered in the order of their first mapping. The real
/// kernel's pages are left out.
pub(super) fn maps(real: &[u8]) -> Vec<u8> {
    let mut files = Vec::new();
    let mut text = Vec::new();
    for line in real.split(|&byte| byte == b'\n') {
        let fields: Vec<&[u8]> = line.splitn(6, |&byte| byte == b' ').collect();
        let &[range, permissions, offset, device, inode, name] = &fields[..] else { continue };
        let name = name.trim_ascii_start();
        // `[vdso]`, `[vvar]` and `[vsyscall]`.
        if name.starts_with(b"[v") {
            continue;
        }

        let start = text.len();
        text.extend([range, permissions, offset].join(&b' '));
        // Inode 0 marks anonymous memory. All files appear on the simulated disk's device, `08:01`.
        if inode == b"0" {
            text.extend(b" 00:00 0 ");
        } else {
            let file = (device, inode);
            let index = files.iter().position(|&known| known == file).unwrap_or(files.len());
            if index == files.len() {
                files.push(file);
            }
            write!(text, " 08:01 {} ", index + 1).expect("a vector grows");
        }

        if !name.is_empty() {
            text.resize(text.len().max(start + NAME_COLUMN), b' ');
        }
        text.extend(visible_path(OsStr::from_bytes(name).as_ref()).as_os_str().as_bytes());
        text.push(b'\n');
    }
    text
}

/// Rewrites the real auxiliary vector: it gets the node's user, and loses the vDSO, which reads the
/// real clocks.
pub(super) fn auxiliary_vector(real: &[u8]) -> Vec<u8> {
    let (words, _) = real.as_chunks::<8>();
    let (entries, _) = words.as_chunks::<2>();

    let mut rewritten = Vec::new();
    for entry in entries {
        let [key, value] = entry.map(u64::from_ne_bytes);
        let value = match key {
            libc::AT_SYSINFO_EHDR => continue,
            libc::AT_UID | libc::AT_EUID => USER.into(),
            libc::AT_GID | libc::AT_EGID => GROUP.into(),
            _ => value,
        };
        rewritten.extend(key.to_ne_bytes());
        rewritten.extend(value.to_ne_bytes());
    }
    rewritten
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maps_omit_real_inode_numbers_and_kernel_pages() {
        let real = "1000-2000 r--p 00000000 fe:00 247030     /usr/bin/a b\n\
                    2000-3000 rw-s 00000000 00:01 99   /memfd:file (deleted)\n\
                    3000-4000 r-xp 00002000 fe:00 247030     /usr/bin/a b\n\
                    4000-5000 rw-p 00000000 00:00 0 \n\
                    5000-6000 r--p 00000000 00:00 0      [vvar]\n";
        let expected = [
            format!("{:73}/usr/bin/a b\n", "1000-2000 r--p 00000000 08:01 1"),
            format!("{:73}/memfd:file (deleted)\n", "2000-3000 rw-s 00000000 08:01 2"),
            format!("{:73}/usr/bin/a b\n", "3000-4000 r-xp 00002000 08:01 1"),
            "4000-5000 rw-p 00000000 00:00 0 \n".to_owned(),
        ];

        assert_eq!(String::from_utf8(maps(real.as_bytes())).unwrap(), expected.concat());
    }

    #[test]
    fn the_auxiliary_vector_has_the_user_of_the_node_and_no_vdso() {
        let bytes =
            |words: &[u64]| words.iter().flat_map(|word| word.to_ne_bytes()).collect::<Vec<_>>();
        let real = bytes(&[libc::AT_SYSINFO_EHDR, 7, libc::AT_UID, 0, libc::AT_PAGESZ, 4096, 0, 0]);
        let expected = bytes(&[libc::AT_UID, USER.into(), libc::AT_PAGESZ, 4096, 0, 0]);

        assert_eq!(auxiliary_vector(&real), expected);
    }
}
