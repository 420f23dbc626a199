//! The rows of the table, by topic.

use crate::arguments::Handler;
use crate::calls::{exec, futex, identity, process, resources, signal, time, wait};
use crate::errno::{ENOSYS, EPERM};
use crate::table::{Row, Treatment};

macro_rules! treatment {
    (emulated($handler:path)) => {
        Treatment::Emulated {
            run: |call, arguments| Handler::run(&$handler, call, arguments),
            show: |memory, arguments| Handler::show(&$handler, memory, arguments),
        }
    };
    (native($reason:expr)) => {
        Treatment::Native($reason)
    };
    (refused($error:expr, $advice:expr)) => {
        Treatment::Refused($error, $advice)
    };
    (absent($instead:expr)) => {
        Treatment::Absent($instead)
    };
}

macro_rules! sections {
    ($($title:literal { $($($name:ident)|+: $kind:ident $details:tt,)* })*) => {
        &[$(($title, &[$($(Row { name: stringify!($name), treatment: treatment!($kind $details) },)+)*])),*]
    };
}

const OLDER_CALLS: &str = "libraries then use older calls";
const UNWRITTEN: &str = "elara does not have it yet";

/// The rows of each topic, with its title.
pub(super) static SECTIONS: &[(&str, &[Row])] = sections! {
    "Descriptors" {
        read: refused(ENOSYS, UNWRITTEN),
        write: refused(ENOSYS, UNWRITTEN),
        pread64: refused(ENOSYS, UNWRITTEN),
        pwrite64: refused(ENOSYS, UNWRITTEN),
        readv: refused(ENOSYS, UNWRITTEN),
        writev: refused(ENOSYS, UNWRITTEN),
        preadv: refused(ENOSYS, UNWRITTEN),
        pwritev: refused(ENOSYS, UNWRITTEN),
        preadv2: refused(ENOSYS, UNWRITTEN),
        pwritev2: refused(ENOSYS, UNWRITTEN),
        lseek: refused(ENOSYS, UNWRITTEN),
        sendfile: refused(ENOSYS, UNWRITTEN),
        copy_file_range: refused(ENOSYS, UNWRITTEN),
        splice: refused(ENOSYS, UNWRITTEN),
        tee: refused(ENOSYS, UNWRITTEN),
        vmsplice: refused(ENOSYS, UNWRITTEN),
        close: refused(ENOSYS, UNWRITTEN),
        close_range: refused(ENOSYS, UNWRITTEN),
        dup: refused(ENOSYS, UNWRITTEN),
        dup2: refused(ENOSYS, UNWRITTEN),
        dup3: refused(ENOSYS, UNWRITTEN),
        fcntl: refused(ENOSYS, UNWRITTEN),
        ioctl: refused(ENOSYS, UNWRITTEN),
        pipe: refused(ENOSYS, UNWRITTEN),
        pipe2: refused(ENOSYS, UNWRITTEN),
    }
    "Polling" {
        poll: refused(ENOSYS, UNWRITTEN),
        ppoll: refused(ENOSYS, UNWRITTEN),
        select: refused(ENOSYS, UNWRITTEN),
        pselect6: refused(ENOSYS, UNWRITTEN),
        epoll_create: refused(ENOSYS, UNWRITTEN),
        epoll_create1: refused(ENOSYS, UNWRITTEN),
        epoll_ctl: refused(ENOSYS, UNWRITTEN),
        epoll_wait: refused(ENOSYS, UNWRITTEN),
        epoll_pwait: refused(ENOSYS, UNWRITTEN),
        epoll_pwait2: refused(ENOSYS, UNWRITTEN),
        eventfd: refused(ENOSYS, UNWRITTEN),
        eventfd2: refused(ENOSYS, UNWRITTEN),
        timerfd_create: refused(ENOSYS, UNWRITTEN),
        timerfd_settime: refused(ENOSYS, UNWRITTEN),
        timerfd_gettime: refused(ENOSYS, UNWRITTEN),
        inotify_init: refused(ENOSYS, UNWRITTEN),
        inotify_init1: refused(ENOSYS, UNWRITTEN),
        inotify_add_watch: refused(ENOSYS, UNWRITTEN),
        inotify_rm_watch: refused(ENOSYS, UNWRITTEN),
        io_uring_setup | io_uring_enter | io_uring_register | io_setup | io_destroy | io_submit | io_cancel |
        io_getevents | io_pgetevents: refused(ENOSYS, "configure the program to use `epoll`, `read` and `write`"),
    }
    "Files" {
        open: refused(ENOSYS, UNWRITTEN),
        openat: refused(ENOSYS, UNWRITTEN),
        creat: refused(ENOSYS, UNWRITTEN),
        openat2: refused(ENOSYS, UNWRITTEN),
        stat: refused(ENOSYS, UNWRITTEN),
        lstat: refused(ENOSYS, UNWRITTEN),
        fstat: refused(ENOSYS, UNWRITTEN),
        newfstatat: refused(ENOSYS, UNWRITTEN),
        statx: refused(ENOSYS, UNWRITTEN),
        statfs: refused(ENOSYS, UNWRITTEN),
        fstatfs: refused(ENOSYS, UNWRITTEN),
        access: refused(ENOSYS, UNWRITTEN),
        faccessat: refused(ENOSYS, UNWRITTEN),
        faccessat2: refused(ENOSYS, UNWRITTEN),
        getdents: refused(ENOSYS, UNWRITTEN),
        getdents64: refused(ENOSYS, UNWRITTEN),
        getcwd: refused(ENOSYS, UNWRITTEN),
        chdir: refused(ENOSYS, UNWRITTEN),
        fchdir: refused(ENOSYS, UNWRITTEN),
        umask: refused(ENOSYS, UNWRITTEN),
        mkdir: refused(ENOSYS, UNWRITTEN),
        mkdirat: refused(ENOSYS, UNWRITTEN),
        mknod: refused(ENOSYS, UNWRITTEN),
        mknodat: refused(ENOSYS, UNWRITTEN),
        unlink: refused(ENOSYS, UNWRITTEN),
        unlinkat: refused(ENOSYS, UNWRITTEN),
        rmdir: refused(ENOSYS, UNWRITTEN),
        rename: refused(ENOSYS, UNWRITTEN),
        renameat: refused(ENOSYS, UNWRITTEN),
        renameat2: refused(ENOSYS, UNWRITTEN),
        link: refused(ENOSYS, UNWRITTEN),
        linkat: refused(ENOSYS, UNWRITTEN),
        symlink: refused(ENOSYS, UNWRITTEN),
        symlinkat: refused(ENOSYS, UNWRITTEN),
        readlink: refused(ENOSYS, UNWRITTEN),
        readlinkat: refused(ENOSYS, UNWRITTEN),
        chmod: refused(ENOSYS, UNWRITTEN),
        fchmod: refused(ENOSYS, UNWRITTEN),
        fchmodat: refused(ENOSYS, UNWRITTEN),
        fchmodat2: refused(ENOSYS, UNWRITTEN),
        chown: refused(ENOSYS, UNWRITTEN),
        fchown: refused(ENOSYS, UNWRITTEN),
        lchown: refused(ENOSYS, UNWRITTEN),
        fchownat: refused(ENOSYS, UNWRITTEN),
        utime: refused(ENOSYS, UNWRITTEN),
        utimes: refused(ENOSYS, UNWRITTEN),
        futimesat: refused(ENOSYS, UNWRITTEN),
        utimensat: refused(ENOSYS, UNWRITTEN),
        truncate: refused(ENOSYS, UNWRITTEN),
        ftruncate: refused(ENOSYS, UNWRITTEN),
        fallocate: refused(ENOSYS, UNWRITTEN),
        fadvise64: refused(ENOSYS, UNWRITTEN),
        readahead: refused(ENOSYS, UNWRITTEN),
        fsync: refused(ENOSYS, UNWRITTEN),
        fdatasync: refused(ENOSYS, UNWRITTEN),
        sync: refused(ENOSYS, UNWRITTEN),
        syncfs: refused(ENOSYS, UNWRITTEN),
        sync_file_range: refused(ENOSYS, UNWRITTEN),
        flock: refused(ENOSYS, UNWRITTEN),
        setxattr: refused(ENOSYS, UNWRITTEN),
        lsetxattr: refused(ENOSYS, UNWRITTEN),
        fsetxattr: refused(ENOSYS, UNWRITTEN),
        getxattr: refused(ENOSYS, UNWRITTEN),
        lgetxattr: refused(ENOSYS, UNWRITTEN),
        fgetxattr: refused(ENOSYS, UNWRITTEN),
        listxattr: refused(ENOSYS, UNWRITTEN),
        llistxattr: refused(ENOSYS, UNWRITTEN),
        flistxattr: refused(ENOSYS, UNWRITTEN),
        removexattr: refused(ENOSYS, UNWRITTEN),
        lremovexattr: refused(ENOSYS, UNWRITTEN),
        fremovexattr: refused(ENOSYS, UNWRITTEN),
        memfd_create: refused(ENOSYS, UNWRITTEN),
        mmap: refused(ENOSYS, UNWRITTEN),
        msync: refused(ENOSYS, UNWRITTEN),
        setxattrat | getxattrat | listxattrat | removexattrat | cachestat | statmount | listmount | name_to_handle_at:
        absent(OLDER_CALLS),
    }
    "Sockets" {
        socket: refused(ENOSYS, UNWRITTEN),
        socketpair: refused(ENOSYS, UNWRITTEN),
        bind: refused(ENOSYS, UNWRITTEN),
        listen: refused(ENOSYS, UNWRITTEN),
        accept: refused(ENOSYS, UNWRITTEN),
        accept4: refused(ENOSYS, UNWRITTEN),
        connect: refused(ENOSYS, UNWRITTEN),
        shutdown: refused(ENOSYS, UNWRITTEN),
        getsockname: refused(ENOSYS, UNWRITTEN),
        getpeername: refused(ENOSYS, UNWRITTEN),
        setsockopt: refused(ENOSYS, UNWRITTEN),
        getsockopt: refused(ENOSYS, UNWRITTEN),
        sendto: refused(ENOSYS, UNWRITTEN),
        sendmsg: refused(ENOSYS, UNWRITTEN),
        sendmmsg: refused(ENOSYS, UNWRITTEN),
        recvfrom: refused(ENOSYS, UNWRITTEN),
        recvmsg: refused(ENOSYS, UNWRITTEN),
        recvmmsg: refused(ENOSYS, UNWRITTEN),
    }
    "System V and message queues" {
        shmget: refused(ENOSYS, UNWRITTEN),
        shmat: refused(ENOSYS, UNWRITTEN),
        shmdt: refused(ENOSYS, UNWRITTEN),
        shmctl: refused(ENOSYS, UNWRITTEN),
        semget: refused(ENOSYS, UNWRITTEN),
        semop: refused(ENOSYS, UNWRITTEN),
        semtimedop: refused(ENOSYS, UNWRITTEN),
        semctl: refused(ENOSYS, UNWRITTEN),
        msgget: refused(ENOSYS, UNWRITTEN),
        msgsnd: refused(ENOSYS, UNWRITTEN),
        msgrcv: refused(ENOSYS, UNWRITTEN),
        msgctl: refused(ENOSYS, UNWRITTEN),
        mq_open: refused(ENOSYS, UNWRITTEN),
        mq_unlink: refused(ENOSYS, UNWRITTEN),
        mq_timedsend: refused(ENOSYS, UNWRITTEN),
        mq_timedreceive: refused(ENOSYS, UNWRITTEN),
        mq_notify: refused(ENOSYS, UNWRITTEN),
        mq_getsetattr: refused(ENOSYS, UNWRITTEN),
    }
    "Memory" {
        brk | munmap | mremap | mprotect | madvise:
        native("it changes only the caller's memory, as does `mmap` with `MAP_ANONYMOUS`"),
        arch_prctl | sigaltstack: native("it sets only registers and stacks of the caller"),
        mlock | mlock2 | munlock | mlockall | munlockall: emulated(resources::keep_in_memory),
        mincore: emulated(resources::mincore),
        membarrier | mseal | map_shadow_stack | memfd_secret | pkey_alloc | pkey_free | pkey_mprotect | userfaultfd:
        absent("not every Linux has them"),
        mbind | set_mempolicy | get_mempolicy | set_mempolicy_home_node | migrate_pages | move_pages:
        absent("a node has one processor"),
    }
    "Processes and threads" {
        clone: emulated(process::clone),
        fork: emulated(process::fork),
        vfork: emulated(process::vfork),
        exit: emulated(process::exit),
        exit_group: emulated(process::exit_group),
        set_tid_address: emulated(process::set_tid_address),
        getpid: emulated(process::getpid),
        gettid: emulated(process::gettid),
        getppid: emulated(process::getppid),
        getpgrp: emulated(process::getpgrp),
        getpgid: emulated(process::getpgid),
        setpgid: emulated(process::setpgid),
        getsid: emulated(process::getsid),
        setsid: emulated(process::setsid),
        execve: emulated(exec::execve),
        execveat: emulated(exec::execveat),
        wait4: emulated(wait::wait4),
        waitid: emulated(wait::waitid),
        pidfd_open: emulated(wait::pidfd_open),
        futex: emulated(futex::futex),
        set_robust_list: emulated(futex::set_robust_list),
        clone3 | futex_wait | futex_wake | futex_requeue | futex_waitv | rseq | sched_getattr | sched_setattr:
        absent(OLDER_CALLS),
        ptrace | process_vm_readv | process_vm_writev | process_madvise | process_mrelease | pidfd_getfd | kcmp |
        get_robust_list | perf_event_open:
        refused(EPERM, "a process cannot look into another one; turn off the leak checker or the profiler"),
        seccomp | landlock_create_ruleset | landlock_add_rule | landlock_restrict_self | unshare | setns:
        refused(ENOSYS, "turn off the program's own sandbox; elara is one"),
    }
    "Signals" {
        rt_sigaction: emulated(signal::rt_sigaction),
        rt_sigprocmask: emulated(signal::rt_sigprocmask),
        rt_sigreturn: emulated(signal::rt_sigreturn),
        rt_sigpending: emulated(signal::rt_sigpending),
        rt_sigsuspend: emulated(signal::rt_sigsuspend),
        rt_sigtimedwait: emulated(signal::rt_sigtimedwait),
        pause: emulated(signal::pause),
        kill: emulated(signal::kill),
        tkill: emulated(signal::tkill),
        tgkill: emulated(signal::tgkill),
        rt_sigqueueinfo: emulated(signal::rt_sigqueueinfo),
        rt_tgsigqueueinfo: emulated(signal::rt_tgsigqueueinfo),
        pidfd_send_signal: emulated(signal::pidfd_send_signal),
        signalfd: emulated(signal::signalfd),
        signalfd4: emulated(signal::signalfd4),
    }
    "Time" {
        clock_gettime: emulated(time::clock_gettime),
        clock_getres: emulated(time::clock_getres),
        gettimeofday: emulated(time::gettimeofday),
        time: emulated(time::time),
        nanosleep: emulated(time::nanosleep),
        clock_nanosleep: emulated(time::clock_nanosleep),
        alarm: emulated(time::alarm),
        getitimer: emulated(time::getitimer),
        setitimer: emulated(time::setitimer),
        timer_create: emulated(time::timer_create),
        timer_settime: emulated(time::timer_settime),
        timer_gettime: emulated(time::timer_gettime),
        timer_getoverrun: emulated(time::timer_getoverrun),
        timer_delete: emulated(time::timer_delete),
        clock_settime | settimeofday | adjtimex | clock_adjtime: refused(EPERM, "the scenario sets the clocks"),
    }
    "Identity and resources" {
        getuid: emulated(identity::getuid),
        geteuid: emulated(identity::getuid),
        setfsuid: emulated(identity::getuid),
        getgid: emulated(identity::getgid),
        getegid: emulated(identity::getgid),
        setfsgid: emulated(identity::getgid),
        getresuid: emulated(identity::getresuid),
        getresgid: emulated(identity::getresgid),
        getgroups: emulated(identity::getgroups),
        setuid: emulated(identity::setuid),
        setgid: emulated(identity::setgid),
        setreuid: emulated(identity::setreuid),
        setregid: emulated(identity::setregid),
        setresuid: emulated(identity::setresuid),
        setresgid: emulated(identity::setresgid),
        capget: emulated(identity::capget),
        uname: emulated(identity::uname),
        sysinfo: emulated(identity::sysinfo),
        getrandom: emulated(identity::getrandom),
        personality: emulated(identity::personality),
        prctl: emulated(identity::prctl),
        getrlimit: emulated(resources::getrlimit),
        setrlimit: emulated(resources::setrlimit),
        prlimit64: emulated(resources::prlimit64),
        getrusage: emulated(resources::getrusage),
        times: emulated(resources::times),
        getpriority: emulated(resources::getpriority),
        setpriority: emulated(resources::setpriority),
        getcpu: emulated(resources::getcpu),
        sched_yield: emulated(resources::sched_yield),
        sched_getaffinity: emulated(resources::sched_getaffinity),
        sched_setaffinity: emulated(resources::sched_setaffinity),
        sched_getscheduler: emulated(resources::sched_getscheduler),
        sched_setscheduler: emulated(resources::sched_setscheduler),
        sched_getparam: emulated(resources::sched_getparam),
        sched_setparam: emulated(resources::sched_setparam),
        sched_get_priority_max: emulated(resources::sched_get_priority_max),
        sched_get_priority_min: emulated(resources::sched_get_priority_min),
        sched_rr_get_interval: emulated(resources::sched_rr_get_interval),
        ioprio_get | ioprio_set | add_key | request_key | keyctl | lsm_get_self_attr | lsm_set_self_attr |
        lsm_list_modules: absent("not every Linux has them"),
    }
    "Administration" {
        setgroups | capset | sethostname | setdomainname | chroot | pivot_root | mount | umount2 | mount_setattr |
        move_mount | open_tree | open_tree_attr | fsopen | fsconfig | fsmount | fspick | open_by_handle_at | quotactl |
        quotactl_fd | swapon | swapoff | acct | syslog | vhangup | reboot | kexec_load | kexec_file_load | init_module |
        finit_module | delete_module | iopl | ioperm | bpf | fanotify_init | fanotify_mark:
        refused(EPERM, "a program is never root"),
        _sysctl | afs_syscall | create_module | epoll_ctl_old | epoll_wait_old | get_kernel_syms | getpmsg | putpmsg |
        lookup_dcookie | nfsservctl | query_module | security | tuxcall | uselib | ustat | sysfs | vserver |
        remap_file_pages | modify_ldt | get_thread_area | set_thread_area | restart_syscall | uretprobe:
        refused(ENOSYS, "it is obsolete, or only for the kernel itself"),
    }
};
