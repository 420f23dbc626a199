//! The content of `/dev`. See null(4), full(4) and random(4).

use nix::libc;

use crate::buffers::Buffers;
use crate::call::Call;
use crate::errno::{ENOSPC, Result, ensure};
use crate::files::cache::chunks;
use crate::files::generated::Generated;

/// The most bytes that one read of a device returns.
const READ_MAX: usize = 32 << 20;

/// The most bytes that a program can write to the file of the Antithesis SDK in one turn.
const ASSERTIONS_MAX: usize = 64 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Device {
    Null,
    Zero,
    Full,
    Random,
    UnblockedRandom,
    /// The controlling terminal of the process that opens it.
    Terminal,
    /// A new pseudoterminal. See pts(4).
    TerminalMaster,
    TerminalSlave(usize),
    /// The file of the Antithesis SDK. It is a device, because some SDKs truncate the file in each
    /// process.
    Assertions,
}

const DEVICES: [(&str, Device); 7] = [
    ("null", Device::Null),
    ("zero", Device::Zero),
    ("full", Device::Full),
    ("random", Device::Random),
    ("urandom", Device::UnblockedRandom),
    ("tty", Device::Terminal),
    ("ptmx", Device::TerminalMaster),
];

const LINKS: [(&str, &str); 4] = [
    ("fd", "/proc/self/fd"),
    ("stdin", "/proc/self/fd/0"),
    ("stdout", "/proc/self/fd/1"),
    ("stderr", "/proc/self/fd/2"),
];

/// The entry at a path within `/dev`.
pub(super) fn find(call: &Call<'_>, path: &[&str]) -> Option<Generated> {
    match path {
        [] => {
            let devices = DEVICES.iter().map(|(name, _)| *name);
            let links = LINKS.iter().map(|(name, _)| *name);
            let names = devices.chain(links).chain(["pts", "antithesis"]);
            Some(Generated::Directory(names.map(String::from).collect()))
        }
        ["antithesis"] => Some(Generated::Directory(vec!["sdk.jsonl".into()])),
        ["antithesis", "sdk.jsonl"] => Some(Generated::Device(Device::Assertions)),
        ["pts"] => Some(Generated::Directory(
            call.kernel.terminals.numbers().map(|number| number.to_string()).collect(),
        )),
        ["pts", name] => {
            let number =
                call.kernel.terminals.numbers().find(|number| number.to_string() == *name)?;
            Some(Generated::Device(Device::TerminalSlave(number)))
        }
        [name] => {
            if let Some(&(_, device)) = DEVICES.iter().find(|(known, _)| known == name) {
                return Some(Generated::Device(device));
            }
            let &(_, target) = LINKS.iter().find(|(known, _)| known == name)?;
            Some(Generated::Link(target.into()))
        }
        _ => None,
    }
}

impl Device {
    pub const fn number(self) -> u64 {
        match self {
            Self::Null => libc::makedev(1, 3),
            Self::Zero => libc::makedev(1, 5),
            Self::Full => libc::makedev(1, 7),
            Self::Random => libc::makedev(1, 8),
            Self::UnblockedRandom => libc::makedev(1, 9),
            Self::Terminal => libc::makedev(5, 0),
            Self::TerminalMaster => libc::makedev(5, 2),
            Self::TerminalSlave(number) => libc::makedev(136, number as u32),
            Self::Assertions => libc::makedev(10, 240),
        }
    }

    pub(super) fn read(self, call: &mut Call<'_>, buffers: &Buffers) -> Result<usize> {
        let is_empty = matches!(self, Self::Null | Self::Assertions);
        let count = if is_empty { 0 } else { buffers.len().min(READ_MAX) };

        let is_random = matches!(self, Self::Random | Self::UnblockedRandom);
        for (offset, length) in chunks(0..count as u64) {
            let bytes = if is_random { call.random_bytes(length) } else { vec![0; length] };
            buffers.scatter(offset as usize, &bytes)?;
        }
        Ok(count)
    }

    pub(super) fn write(self, call: &mut Call<'_>, buffers: &Buffers) -> Result<usize> {
        ensure(self != Self::Full, ENOSPC)?;
        // The kernel collects the output of the Antithesis SDK. The other devices discard theirs.
        if self == Self::Assertions {
            ensure(call.kernel.assertions.len() + buffers.len() <= ASSERTIONS_MAX, ENOSPC)?;
            call.kernel.assertions.extend(buffers.gather(0, buffers.len())?);
        }
        Ok(buffers.len())
    }
}
