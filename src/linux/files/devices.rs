//! The content of `/dev`. See null(4), full(4) and random(4).

use nix::libc;

use crate::buffers::Buffers;
use crate::call::Call;
use crate::errno::{ENOSPC, Result, ensure};
use crate::files::cache::chunks;
use crate::files::generated::Generated;

/// The most bytes that one read of a device returns.
const READ_MAX: usize = 32 << 20;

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
            let names = DEVICES.iter().map(|it| it.0).chain(LINKS.iter().map(|it| it.0));
            Some(Generated::Directory(names.chain(["pts"]).map(String::from).collect()))
        }
        ["pts"] => Some(Generated::Directory(
            call.kernel.terminals.numbers().map(|it| it.to_string()).collect(),
        )),
        ["pts", name] => {
            let number = call.kernel.terminals.numbers().find(|it| it.to_string() == *name)?;
            Some(Generated::Device(Device::TerminalSlave(number)))
        }
        [name] => {
            let device = DEVICES.iter().find(|it| it.0 == *name).map(|it| Generated::Device(it.1));
            device.or_else(|| {
                LINKS.iter().find(|it| it.0 == *name).map(|it| Generated::Link(it.1.into()))
            })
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
        }
    }

    pub(super) fn read(self, call: &mut Call<'_>, buffers: &Buffers) -> Result<usize> {
        let count = if self == Self::Null { 0 } else { buffers.len().min(READ_MAX) };
        let is_random = matches!(self, Self::Random | Self::UnblockedRandom);
        for (offset, length) in chunks(0..count as u64) {
            let bytes = if is_random { call.random_bytes(length) } else { vec![0; length] };
            buffers.scatter(offset as usize, &bytes)?;
        }
        Ok(count)
    }

    pub(super) fn write(self, buffers: &Buffers) -> Result<usize> {
        ensure(self != Self::Full, ENOSPC)?;
        Ok(buffers.len())
    }
}
