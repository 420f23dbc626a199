//! The files in `/proc` and `/sys` that describe the machine: one processor, 4 GiB of memory, and
//! no control groups.
//!
//! They are those that C libraries, language runtimes, servers and the tools of procps read. See
//! proc(5) and sysfs(5).

use std::fmt::Write as _;
use std::time::Duration;

use elara_base::primitives::digest::Digest;
use nix::libc::{AF_INET, AF_INET6, IPPROTO_TCP, IPPROTO_UDP};

use crate::call::Call;
use crate::calls::process::TASKS_MAX;
use crate::clock::ClockKind;
use crate::files::proc::Source::{self, Computed, Link, Text};
use crate::files::proc::process::{is_runnable, ticks};
use crate::identity::{FREE_MEMORY_BYTES, MEMORY_BYTES, RELEASE, VERSION};
use crate::inputs::note_placement_seen;

/// The files, by path.
pub(super) const FILES: &[(&str, Source)] = &[
    ("/proc/cgroups", Text("#subsys_name\thierarchy\tnum_cgroups\tenabled\n")),
    ("/proc/cmdline", Text("\n")),
    ("/proc/cpuinfo", Text(PROCESSOR)),
    ("/proc/diskstats", Text("")),
    (
        "/proc/filesystems",
        Text("nodev\tsysfs\nnodev\ttmpfs\nnodev\tproc\nnodev\tdevtmpfs\n\text4\n"),
    ),
    ("/proc/loadavg", Computed(load)),
    ("/proc/meminfo", Computed(memory)),
    ("/proc/mounts", Link("self/mounts")),
    ("/proc/net/dev", Text(INTERFACES)),
    ("/proc/net/if_inet6", Text("00000000000000000000000000000001 01 80 10 80       lo\n")),
    ("/proc/net/ipv6_route", Text("")),
    ("/proc/net/route", Text(ROUTES)),
    ("/proc/net/tcp", Computed(|call| call.kernel.network.socket_table(AF_INET, IPPROTO_TCP))),
    ("/proc/net/tcp6", Computed(|call| call.kernel.network.socket_table(AF_INET6, IPPROTO_TCP))),
    ("/proc/net/udp", Computed(|call| call.kernel.network.socket_table(AF_INET, IPPROTO_UDP))),
    ("/proc/net/udp6", Computed(|call| call.kernel.network.socket_table(AF_INET6, IPPROTO_UDP))),
    ("/proc/stat", Computed(statistics)),
    ("/proc/swaps", Text("Filename\tType\tSize\tUsed\tPriority\n")),
    ("/proc/sys/fs/file-max", Text("1048576\n")),
    ("/proc/sys/fs/nr_open", Text("1048576\n")),
    ("/proc/sys/fs/pipe-max-size", Text("1048576\n")),
    ("/proc/sys/kernel/cap_last_cap", Text("40\n")),
    (
        "/proc/sys/kernel/hostname",
        Computed(|call| format!("{}\n", call.kernel.identity.host_name())),
    ),
    ("/proc/sys/kernel/ngroups_max", Text("65536\n")),
    ("/proc/sys/kernel/osrelease", Computed(|_| format!("{RELEASE}\n"))),
    ("/proc/sys/kernel/ostype", Text("Linux\n")),
    ("/proc/sys/kernel/pid_max", Text("4194304\n")),
    ("/proc/sys/kernel/random/boot_id", Computed(boot_id)),
    ("/proc/sys/kernel/random/entropy_avail", Text("256\n")),
    ("/proc/sys/kernel/random/uuid", Computed(random_id)),
    ("/proc/sys/kernel/threads-max", Computed(|_| format!("{TASKS_MAX}\n"))),
    ("/proc/sys/kernel/version", Computed(|_| format!("{VERSION}\n"))),
    ("/proc/sys/net/core/somaxconn", Text("4096\n")),
    ("/proc/sys/net/ipv4/ip_local_port_range", Text("32768\t60999\n")),
    ("/proc/sys/net/ipv6/bindv6only", Text("0\n")),
    // These two are what the manuals of Elasticsearch and Redis ask for.
    ("/proc/sys/vm/max_map_count", Text("262144\n")),
    ("/proc/sys/vm/overcommit_memory", Text("1\n")),
    ("/proc/sys/vm/swappiness", Text("0\n")),
    ("/proc/uptime", Computed(uptime)),
    ("/proc/version", Computed(|_| format!("Linux version {RELEASE} (elara) {VERSION}\n"))),
    ("/proc/vmstat", Text("pgpgin 0\npgpgout 0\npswpin 0\npswpout 0\npgfault 0\npgmajfault 0\n")),
    ("/sys/devices/system/cpu/cpu0/online", Text("1\n")),
    ("/sys/devices/system/cpu/cpu0/topology/core_id", Text("0\n")),
    ("/sys/devices/system/cpu/cpu0/topology/physical_package_id", Text("0\n")),
    ("/sys/devices/system/cpu/cpu0/topology/thread_siblings", Text("1\n")),
    ("/sys/devices/system/cpu/cpu0/topology/thread_siblings_list", Text("0\n")),
    ("/sys/devices/system/cpu/online", Text("0\n")),
    ("/sys/devices/system/cpu/possible", Text("0\n")),
    ("/sys/devices/system/cpu/present", Text("0\n")),
    (
        "/sys/kernel/mm/transparent_hugepage/defrag",
        Text("always defer defer+madvise madvise [never]\n"),
    ),
    ("/sys/kernel/mm/transparent_hugepage/enabled", Text("always madvise [never]\n")),
    ("/sys/kernel/mm/transparent_hugepage/hpage_pmd_size", Text("2097152\n")),
];

/// It has only the features that every processor of its architecture has.
#[cfg(target_arch = "x86_64")]
const PROCESSOR: &str = "processor\t: 0\n\
    vendor_id\t: elara\n\
    cpu family\t: 6\n\
    model\t\t: 0\n\
    model name\t: Simulated processor\n\
    cpu MHz\t\t: 1000.000\n\
    cache size\t: 1024 KB\n\
    physical id\t: 0\n\
    siblings\t: 1\n\
    core id\t\t: 0\n\
    cpu cores\t: 1\n\
    flags\t\t: fpu tsc cx8 cmov mmx fxsr sse sse2 syscall lm\n\
    bogomips\t: 2000.00\n\n";
#[cfg(target_arch = "aarch64")]
const PROCESSOR: &str = "processor\t: 0\n\
    BogoMIPS\t: 2000.00\n\
    Features\t: fp asimd\n\
    CPU implementer\t: 0x00\n\
    CPU architecture: 8\n\
    CPU variant\t: 0x0\n\
    CPU part\t: 0x000\n\
    CPU revision\t: 0\n\n";

const INTERFACES: &str = "Inter-| Receive | Transmit\n face |bytes packets errs drop fifo frame \
    compressed multicast|bytes packets errs drop fifo colls carrier compressed\n    lo: 0 0 0 0 0 \
    0 0 0 0 0 0 0 0 0 0 0\n  eth0: 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n";

/// The one route is the default one, without a gateway.
const ROUTES: &str = "Iface\tDestination\tGateway \
    \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
    eth0\t00000000\t00000000\t0001\t0\t0\t0\t00000000\t0\t0\t0\n";

/// The content of `/proc/meminfo`.
fn memory(_: &Call<'_>) -> String {
    let sizes = [
        ("MemTotal", MEMORY_BYTES),
        ("MemFree", FREE_MEMORY_BYTES),
        ("MemAvailable", FREE_MEMORY_BYTES),
    ];
    let unused = "Buffers Cached SwapCached Active Inactive SwapTotal SwapFree Dirty Shmem Slab \
        SReclaimable Committed_AS";
    let sizes = sizes
        .into_iter()
        .chain(unused.split(' ').map(|name| (name, 0)))
        .chain([("Hugepagesize", 2 << 20)]);

    let mut text = String::new();
    for (name, bytes) in sizes {
        writeln!(text, "{:16}{:8} kB", format!("{name}:"), bytes >> 10).expect("a string grows");
    }
    text
}

/// The times for which the processor has been busy and idle. Only the processes that still exist
/// count.
fn processor_times(call: &Call<'_>) -> (Duration, Duration) {
    let processes = call.kernel.processes.values();
    let busy = processes.map(|process| process.processor_time + process.children_time).sum();
    (busy, call.kernel.clock.read(ClockKind::Monotonic).saturating_sub(busy))
}

fn runnable_threads(call: &Call<'_>) -> usize {
    call.kernel.threads.values().filter(|thread| is_runnable(call, thread)).count()
}

/// The content of `/proc/uptime`: the seconds since the boot, and the idle seconds.
fn uptime(call: &Call<'_>) -> String {
    let seconds = |time: Duration| format!("{}.{:02}", time.as_secs(), time.subsec_millis() / 10);
    let uptime = call.kernel.clock.read(ClockKind::Monotonic);
    let (_, idle) = processor_times(call);
    format!("{} {}\n", seconds(uptime), seconds(idle))
}

/// The content of `/proc/loadavg`: three load averages, the runnable and all threads, and the last
/// process id.
fn load(call: &Call<'_>) -> String {
    format!(
        "0.00 0.00 0.00 {}/{} {}\n",
        runnable_threads(call),
        call.kernel.threads.len(),
        call.kernel.last_pid
    )
}

/// The content of `/proc/stat`. All busy time counts as user time.
fn statistics(call: &Call<'_>) -> String {
    let (busy, idle) = processor_times(call);
    let times = format!("{} 0 0 {} 0 0 0 0 0 0", ticks(busy), ticks(idle));

    let clock = &call.kernel.clock;
    let booted =
        clock.read(ClockKind::Wall).saturating_sub(clock.read(ClockKind::Monotonic)).as_secs();
    let created = call.kernel.last_pid;
    let running = runnable_threads(call);
    format!(
        "cpu  {times}\ncpu0 {times}\nintr 0\nctxt 0\nbtime {booted}\n\
         processes {created}\nprocs_running {running}\nprocs_blocked 0\n"
    )
}

/// It changes when power fails, and not when only the program is restarted.
fn boot_id(call: &Call<'_>) -> String {
    note_placement_seen();
    let boot = (call.kernel.identity.node, call.machine.power_failures());
    uuid(Digest::of(&(boot, 0_u8)), Digest::of(&(boot, 1_u8)))
}

/// A new UUID for each opening of the file. It draws from a clone of the generator, because a mere
/// lookup must not use up the program's random numbers.
fn random_id(call: &Call<'_>) -> String {
    let seed = (call.kernel.entropy.clone().word(), call.kernel.files.last_open_id);
    uuid(Digest::of(&(seed, 0_u8)), Digest::of(&(seed, 1_u8)))
}

/// A line with a UUID of version 4 (RFC 9562).
fn uuid(high: u64, low: u64) -> String {
    // The thirteenth digit is the version, and `low` begins with the variant bits `10`.
    let digits = format!("{:016x}{:016x}", high & !0xf000 | 0x4000, low >> 2 | 1 << 63);
    format!(
        "{}-{}-{}-{}-{}\n",
        &digits[..8],
        &digits[8..12],
        &digits[12..16],
        &digits[16..20],
        &digits[20..]
    )
}

/// The simulator's state of the machine, for `Machine::current` in a traced service. Its clocks are
/// in nanoseconds, and its last lines are the fault points that fire.
pub(super) fn state(call: &Call<'_>) -> String {
    note_placement_seen();
    let machine = &call.machine;
    let wall = machine.wall_clock();
    let mut lines = vec![
        machine.id().0.to_string(),
        machine.cluster_size().to_string(),
        machine.is_first_start().to_string(),
        machine.now().as_nanos().to_string(),
        wall.time.as_nanos().to_string(),
        (wall.latest.as_nanos() - wall.time.as_nanos()).to_string(),
        machine.version().to_owned(),
    ];
    lines.extend(machine.firing_fault_points().map(str::to_owned));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_uuid_has_its_version_and_its_variant() {
        assert_eq!(uuid(0, 0), "00000000-0000-4000-8000-000000000000\n");
        assert_eq!(uuid(u64::MAX, u64::MAX), "ffffffff-ffff-4fff-bfff-ffffffffffff\n");
    }
}
