//! The files in the directory of a process or a thread in `/proc`. See proc(5).
//!
//! The sizes of memory are the same for every process, because the real ones differ between runs.

use std::fmt::Write as _;
use std::time::Duration;

use nix::libc;

use crate::call::Call;
use crate::calls::exec::NAME_MAX;
use crate::calls::resources::{RESIDENT_KIB, TICK};
use crate::clock::ClockKind;
use crate::files::inode::Volume;
use crate::files::proc::real;
use crate::host_error::checked;
use crate::identity::{GROUP, USER};
use crate::memory::PAGE;
use crate::processes::{Pid, Process, Thread, ThreadState};
use crate::signals::{PENDING_MAX, SIGNAL_MAX};

const VIRTUAL_KIB: u64 = 16 * RESIDENT_KIB;

/// A process, or one of its threads.
#[derive(Clone, Copy)]
pub(super) struct Task<'a, 'c> {
    pub call: &'a Call<'c>,
    pub process: &'a Process,
    /// The id in the name of the directory.
    pub id: Pid,
    /// Whether the directory is below `task`, and so counts only the time of its thread.
    pub is_thread: bool,
}

type TaskFile = fn(Task<'_, '_>) -> Vec<u8>;

/// The regular files, by name.
pub(super) const FILES: &[(&str, TaskFile)] = &[
    ("auxv", |task| real::auxiliary_vector(&task.real_file("auxv"))),
    ("cgroup", |_| b"0::/\n".into()),
    ("cmdline", |task| task.join_with_zeros(&task.process.program.arguments)),
    ("comm", |task| [task.name(), b"\n"].concat()),
    ("environ", |task| task.join_with_zeros(&task.process.program.environment)),
    ("limits", |task| limits(task.process).into()),
    ("maps", |task| real::maps(&task.real_file("maps"))),
    ("mountinfo", |_| mount_information().into()),
    ("mounts", |_| mounts().into()),
    ("oom_score", |_| b"0\n".into()),
    ("oom_score_adj", |_| b"0\n".into()),
    ("stat", |task| task.statistics()),
    ("statm", |_| format!("{} {} 0 0 0 0 0\n", pages(VIRTUAL_KIB), pages(RESIDENT_KIB)).into()),
    ("status", |task| task.status()),
];

/// A time in the unit of `/proc`.
pub(super) const fn ticks(time: Duration) -> u128 {
    time.as_nanos() / TICK.as_nanos()
}

const fn pages(kibibytes: u64) -> u64 {
    (kibibytes << 10) / PAGE
}

pub(super) fn is_runnable(call: &Call<'_>, thread: &Thread) -> bool {
    thread.id == call.tid || !matches!(thread.state, ThreadState::Blocked { .. })
}

impl<'a> Task<'a, '_> {
    /// `None` for a zombie, and for a first thread that has ended before the others.
    fn thread(self) -> Option<&'a Thread> {
        self.call.kernel.threads.get(&self.id)
    }

    /// The thread's name; without a thread, the beginning of the executable's file name.
    fn name(self) -> &'a [u8] {
        let file =
            self.process.program.executable.rsplit(|&byte| byte == b'/').next().unwrap_or_default();
        self.thread().map_or_else(|| &file[..file.len().min(NAME_MAX)], |thread| &thread.name)
    }

    fn state(self) -> &'static str {
        match self.thread() {
            None => "Z (zombie)",
            Some(_) if self.process.is_stopped => "T (stopped)",
            Some(thread) if is_runnable(self.call, thread) => "R (running)",
            Some(_) => "S (sleeping)",
        }
    }

    fn thread_count(self) -> usize {
        self.call.kernel.threads_of(self.process.id).count().max(1)
    }

    /// The strings, each followed by a zero byte. For a zombie, the result is empty.
    fn join_with_zeros(self, strings: &[Vec<u8>]) -> Vec<u8> {
        let strings = if self.process.end.is_some() { &[] } else { strings };
        strings.iter().flat_map(|string| string.iter().copied().chain([0])).collect()
    }

    /// A file of the real process. It is empty for a zombie, whose real id may have been reused.
    fn real_file(self, name: &str) -> Vec<u8> {
        if self.process.end.is_some() {
            return Vec::new();
        }
        checked(std::fs::read(format!("/proc/{}/{name}", self.process.memory.0)))
            .unwrap_or_default()
    }

    /// The signals that are pending for the thread, blocked, ignored and caught.
    fn signals(self) -> [u64; 4] {
        let mut ignored = 0;
        let mut caught = 0;
        for signal in 1..=SIGNAL_MAX {
            let bit = 1 << (signal - 1);
            match self.process.actions.get(signal).handler.0 as usize {
                libc::SIG_DFL => {}
                libc::SIG_IGN => ignored |= bit,
                _ => caught |= bit,
            }
        }

        let pending = self.thread().map_or(0, |thread| thread.pending.set().0);
        let blocked = self.thread().map_or(0, |thread| thread.mask.0);
        [pending, blocked, ignored, caught]
    }

    /// The content of `stat`.
    fn statistics(self) -> Vec<u8> {
        let Process { parent, group, session, nice, exit_signal, started_at, .. } = *self.process;
        let time = match self.thread() {
            Some(thread) if self.is_thread => ticks(thread.processor_time),
            _ => ticks(self.process.processor_time),
        };
        let uptime = self.call.kernel.clock.read(ClockKind::Monotonic);
        let started = ticks(uptime.saturating_sub(self.call.now().since(started_at)));
        // As in Linux, this file leaves out the real-time signals.
        let [pending, blocked, ignored, caught] = self.signals().map(|set| set & 0x7fff_ffff);

        let fields = format!(
            ") {state} {parent} {group} {session} 0 -1 0 0 0 0 0 {time} 0 {children} 0 {priority} \
             {nice} {threads} 0 {started} {size} {resident} {limit} 0 0 0 0 0 {pending} {blocked} \
             {ignored} {caught} 0 0 0 {exit_signal} 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n",
            state = &self.state()[..1],
            children = ticks(self.process.children_time),
            priority = 20 + nice,
            threads = self.thread_count(),
            size = VIRTUAL_KIB << 10,
            resident = pages(RESIDENT_KIB),
            limit = self.process.limits.soft(libc::RLIMIT_RSS),
        );
        [format!("{} (", self.id).as_bytes(), self.name(), fields.as_bytes()].concat()
    }

    /// The content of `status`.
    fn status(self) -> Vec<u8> {
        let Process { id: process, parent, group, session, .. } = *self.process;
        let [pending, blocked, ignored, caught] = self.signals();
        let last_fd = self.process.descriptors.iter().last();
        // `FDSize` is the size of the descriptor table, which grows by 64 slots here.
        let slots = last_fd.map_or(0, |(fd, _)| (fd.0 as u32 + 1).next_multiple_of(64));

        let fields = format!(
            "\n\
             Umask:\t{umask:04o}\n\
             State:\t{state}\n\
             Tgid:\t{process}\n\
             Ngid:\t0\n\
             Pid:\t{id}\n\
             PPid:\t{parent}\n\
             TracerPid:\t0\n\
             Uid:\t{USER}\t{USER}\t{USER}\t{USER}\n\
             Gid:\t{GROUP}\t{GROUP}\t{GROUP}\t{GROUP}\n\
             FDSize:\t{slots}\n\
             Groups:\t{GROUP} \n\
             NStgid:\t{process}\n\
             NSpid:\t{id}\n\
             NSpgid:\t{group}\n\
             NSsid:\t{session}\n\
             VmPeak:\t{VIRTUAL_KIB:8} kB\n\
             VmSize:\t{VIRTUAL_KIB:8} kB\n\
             VmLck:\t       0 kB\n\
             VmHWM:\t{RESIDENT_KIB:8} kB\n\
             VmRSS:\t{RESIDENT_KIB:8} kB\n\
             RssAnon:\t{RESIDENT_KIB:8} kB\n\
             RssFile:\t       0 kB\n\
             RssShmem:\t       0 kB\n\
             VmData:\t{RESIDENT_KIB:8} kB\n\
             VmSwap:\t       0 kB\n\
             Threads:\t{threads}\n\
             SigQ:\t0/{PENDING_MAX}\n\
             SigPnd:\t{pending:016x}\n\
             ShdPnd:\t{shared:016x}\n\
             SigBlk:\t{blocked:016x}\n\
             SigIgn:\t{ignored:016x}\n\
             SigCgt:\t{caught:016x}\n\
             CapInh:\t{none:016x}\n\
             CapPrm:\t{none:016x}\n\
             CapEff:\t{none:016x}\n\
             CapBnd:\t{none:016x}\n\
             CapAmb:\t{none:016x}\n\
             NoNewPrivs:\t1\n\
             Seccomp:\t0\n\
             Cpus_allowed:\t1\n\
             Cpus_allowed_list:\t0\n\
             Mems_allowed:\t1\n\
             Mems_allowed_list:\t0\n\
             voluntary_ctxt_switches:\t0\n\
             nonvoluntary_ctxt_switches:\t0\n",
            umask = self.process.directories.umask,
            state = self.state(),
            id = self.id,
            threads = self.thread_count(),
            shared = self.process.pending.set().0,
            none = 0,
        );
        [b"Name:\t", self.name(), fields.as_bytes()].concat()
    }
}

/// The name and the unit of each resource, in the order of their numbers.
const RESOURCES: [(&str, &str); 16] = [
    ("cpu time", "seconds"),
    ("file size", "bytes"),
    ("data size", "bytes"),
    ("stack size", "bytes"),
    ("core file size", "bytes"),
    ("resident set", "bytes"),
    ("processes", "processes"),
    ("open files", "files"),
    ("locked memory", "bytes"),
    ("address space", "bytes"),
    ("file locks", "locks"),
    ("pending signals", "signals"),
    ("msgqueue size", "bytes"),
    ("nice priority", ""),
    ("realtime priority", ""),
    ("realtime timeout", "us"),
];

fn limits(process: &Process) -> String {
    let shown = |limit: u64| {
        if limit == libc::RLIM_INFINITY { "unlimited".to_owned() } else { limit.to_string() }
    };

    let mut text = format!("{:26}{:21}{:21}{:10}\n", "Limit", "Soft Limit", "Hard Limit", "Units");
    for ((name, unit), (soft, hard)) in RESOURCES.into_iter().zip(process.limits.0) {
        writeln!(text, "Max {name:22}{:21}{:21}{unit:10}", shown(soft), shown(hard))
            .expect("a string grows");
    }
    text
}

/// Each file system with its source, its mount point, its type and its device. The root comes
/// first.
const MOUNTS: [(&str, &str, &str, Volume); 8] = [
    ("/dev/sda1", "/", "ext4", Volume::Disk),
    ("proc", "/proc", "proc", Volume::System),
    ("sysfs", "/sys", "sysfs", Volume::System),
    ("udev", "/dev", "devtmpfs", Volume::System),
    ("tmpfs", "/tmp", "tmpfs", Volume::Memory),
    ("tmpfs", "/run", "tmpfs", Volume::Memory),
    ("tmpfs", "/var/tmp", "tmpfs", Volume::Memory),
    ("tmpfs", "/dev/shm", "tmpfs", Volume::Memory),
];

fn mounts() -> String {
    MOUNTS.map(|(source, point, kind, _)| format!("{source} {point} {kind} rw 0 0\n")).concat()
}

/// The content of `mountinfo`. The parent of each mount is the root, whose id is 1.
fn mount_information() -> String {
    let mut text = String::new();
    for (id, (source, point, kind, volume)) in (1..).zip(MOUNTS) {
        let major = libc::major(volume as u64);
        let minor = libc::minor(volume as u64);
        writeln!(text, "{id} 1 {major}:{minor} / {point} rw - {kind} {source} rw")
            .expect("a string grows");
    }
    text
}
