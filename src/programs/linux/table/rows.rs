//! The rows of the table, by topic.

use crate::arguments::Handler;
use crate::calls::{
    aio, attributes, descriptor, epoll, eventfd, exec, file, futex, identity, inotify, io, lock,
    mapping, open, path, poll, process, resources, shared_memory, signal, splice, status, time,
    timerfd, wait, xattr,
};
use crate::calls::{socket_messages, sockets};
use crate::errno::{EINVAL, ENOSYS, EPERM};
use crate::table::{Row, Treatment};

macro_rules! treatment {
    (emulated($handler:path)) => {
        Treatment::Emulated {
            run: |call, arguments| Handler::run(&$handler, call, arguments),
            show: |memory, arguments, result| Handler::show(&$handler, memory, arguments, result),
            has_output: || Handler::has_output(&$handler),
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
        &[$(($title, &[
            $($(Row { name: stringify!($name), treatment: treatment!($kind $details) },)+)*
        ])),*]
    };
}

const OLDER_CALLS: &str = "libraries then use older calls";

/// The rows of each topic, with its title.
pub(super) static SECTIONS: &[(&str, &[Row])] = sections! {
    "Descriptors" {
        read: emulated(io::read),
        write: emulated(io::write),
        pread64: emulated(io::pread64),
        pwrite64: emulated(io::pwrite64),
        readv: emulated(io::readv),
        writev: emulated(io::writev),
        preadv: emulated(io::preadv),
        pwritev: emulated(io::pwritev),
        preadv2: emulated(io::preadv2),
        pwritev2: emulated(io::pwritev2),
        lseek: emulated(io::lseek),
        sendfile: emulated(splice::sendfile),
        copy_file_range: emulated(splice::copy_file_range),
        splice: emulated(splice::splice),
        tee: emulated(splice::tee),
        vmsplice: refused(ENOSYS, "use `writev` or `readv`"),
        close: emulated(descriptor::close),
        close_range: emulated(descriptor::close_range),
        dup: emulated(descriptor::dup),
        dup2: emulated(descriptor::dup2),
        dup3: emulated(descriptor::dup3),
        fcntl: emulated(descriptor::fcntl),
        ioctl: emulated(descriptor::ioctl),
        pipe: emulated(descriptor::pipe),
        pipe2: emulated(descriptor::pipe2),
    }
    "Polling" {
        poll: emulated(poll::poll),
        ppoll: emulated(poll::ppoll),
        select: emulated(poll::select),
        pselect6: emulated(poll::pselect6),
        epoll_create: emulated(epoll::epoll_create),
        epoll_create1: emulated(epoll::epoll_create1),
        epoll_ctl: emulated(epoll::epoll_ctl),
        epoll_wait: emulated(epoll::epoll_wait),
        epoll_pwait: emulated(epoll::epoll_pwait),
        epoll_pwait2: emulated(epoll::epoll_pwait2),
        eventfd: emulated(eventfd::eventfd),
        eventfd2: emulated(eventfd::eventfd2),
        timerfd_create: emulated(timerfd::timerfd_create),
        timerfd_settime: emulated(timerfd::timerfd_settime),
        timerfd_gettime: emulated(timerfd::timerfd_gettime),
        inotify_init: emulated(inotify::inotify_init),
        inotify_init1: emulated(inotify::inotify_init1),
        inotify_add_watch: emulated(inotify::inotify_add_watch),
        inotify_rm_watch: emulated(inotify::inotify_rm_watch),
        io_setup: emulated(aio::io_setup),
        io_destroy: emulated(aio::io_destroy),
        io_submit: emulated(aio::io_submit),
        io_getevents: emulated(aio::io_getevents),
        io_cancel: refused(EINVAL, "as in Linux, a request for a file cannot be cancelled"),
        io_pgetevents: refused(ENOSYS, "use `io_getevents`"),
        io_uring_setup | io_uring_enter | io_uring_register:
        refused(ENOSYS, "configure the program to use `epoll`, `read` and `write`"),
    }
    "Files" {
        open: emulated(open::open),
        openat: emulated(open::openat),
        creat: emulated(open::creat),
        openat2: absent(OLDER_CALLS),
        stat: emulated(status::stat),
        lstat: emulated(status::lstat),
        fstat: emulated(status::fstat),
        newfstatat: emulated(status::newfstatat),
        statx: emulated(status::statx),
        statfs: emulated(status::statfs),
        fstatfs: emulated(status::fstatfs),
        access: emulated(status::access),
        faccessat: emulated(status::faccessat),
        faccessat2: emulated(status::faccessat2),
        getdents: emulated(path::getdents),
        getdents64: emulated(path::getdents64),
        getcwd: emulated(path::getcwd),
        chdir: emulated(path::chdir),
        fchdir: emulated(path::fchdir),
        umask: emulated(path::umask),
        mkdir: emulated(path::mkdir),
        mkdirat: emulated(path::mkdirat),
        mknod: emulated(path::mknod),
        mknodat: emulated(path::mknodat),
        unlink: emulated(path::unlink),
        unlinkat: emulated(path::unlinkat),
        rmdir: emulated(path::rmdir),
        rename: emulated(path::rename),
        renameat: emulated(path::renameat),
        renameat2: emulated(path::renameat2),
        link: emulated(path::link),
        linkat: emulated(path::linkat),
        symlink: emulated(path::symlink),
        symlinkat: emulated(path::symlinkat),
        readlink: emulated(path::readlink),
        readlinkat: emulated(path::readlinkat),
        chmod: emulated(attributes::chmod),
        fchmod: emulated(attributes::fchmod),
        fchmodat: emulated(attributes::fchmodat),
        fchmodat2: emulated(attributes::fchmodat2),
        chown: emulated(attributes::chown),
        fchown: emulated(attributes::fchown),
        lchown: emulated(attributes::lchown),
        fchownat: emulated(attributes::fchownat),
        utime: emulated(attributes::utime),
        utimes: emulated(attributes::utimes),
        futimesat: emulated(attributes::futimesat),
        utimensat: emulated(attributes::utimensat),
        truncate: emulated(file::truncate),
        ftruncate: emulated(file::ftruncate),
        fallocate: emulated(file::fallocate),
        fadvise64: emulated(file::fadvise64),
        readahead: emulated(file::readahead),
        fsync: emulated(file::fsync),
        fdatasync: emulated(file::fdatasync),
        sync: emulated(file::sync),
        syncfs: emulated(file::syncfs),
        sync_file_range: emulated(file::sync_file_range),
        flock: emulated(lock::flock),
        setxattr: emulated(xattr::setxattr),
        lsetxattr: emulated(xattr::lsetxattr),
        fsetxattr: emulated(xattr::fsetxattr),
        getxattr: emulated(xattr::getxattr),
        lgetxattr: emulated(xattr::lgetxattr),
        fgetxattr: emulated(xattr::fgetxattr),
        listxattr: emulated(xattr::listxattr),
        llistxattr: emulated(xattr::llistxattr),
        flistxattr: emulated(xattr::flistxattr),
        removexattr: emulated(xattr::removexattr),
        lremovexattr: emulated(xattr::lremovexattr),
        fremovexattr: emulated(xattr::fremovexattr),
        memfd_create: emulated(open::memfd_create),
        mmap: emulated(mapping::mmap),
        msync: emulated(mapping::msync),
        setxattrat | getxattrat | listxattrat | removexattrat | cachestat | statmount | listmount |
        name_to_handle_at:
        absent(OLDER_CALLS),
    }
    "Sockets" {
        socket: emulated(sockets::socket),
        socketpair: emulated(sockets::socketpair),
        bind: emulated(sockets::bind),
        listen: emulated(sockets::listen),
        accept: emulated(sockets::accept),
        accept4: emulated(sockets::accept4),
        connect: emulated(sockets::connect),
        shutdown: emulated(sockets::shutdown),
        getsockname: emulated(sockets::getsockname),
        getpeername: emulated(sockets::getpeername),
        setsockopt: emulated(sockets::setsockopt),
        getsockopt: emulated(sockets::getsockopt),
        sendto: emulated(socket_messages::sendto),
        sendmsg: emulated(socket_messages::sendmsg),
        sendmmsg: emulated(socket_messages::sendmmsg),
        recvfrom: emulated(socket_messages::recvfrom),
        recvmsg: emulated(socket_messages::recvmsg),
        recvmmsg: emulated(socket_messages::recvmmsg),
    }
    "System V and message queues" {
        shmget: emulated(shared_memory::shmget),
        shmat: emulated(shared_memory::shmat),
        shmdt: emulated(shared_memory::shmdt),
        shmctl: emulated(shared_memory::shmctl),
        semget: refused(ENOSYS, "use the semaphores of POSIX"),
        semop: refused(ENOSYS, "use the semaphores of POSIX"),
        semtimedop: refused(ENOSYS, "use the semaphores of POSIX"),
        semctl: refused(ENOSYS, "use the semaphores of POSIX"),
        msgget: refused(ENOSYS, "use a Unix socket"),
        msgsnd: refused(ENOSYS, "use a Unix socket"),
        msgrcv: refused(ENOSYS, "use a Unix socket"),
        msgctl: refused(ENOSYS, "use a Unix socket"),
        mq_open: refused(ENOSYS, "use a Unix socket"),
        mq_unlink: refused(ENOSYS, "use a Unix socket"),
        mq_timedsend: refused(ENOSYS, "use a Unix socket"),
        mq_timedreceive: refused(ENOSYS, "use a Unix socket"),
        mq_notify: refused(ENOSYS, "use a Unix socket"),
        mq_getsetattr: refused(ENOSYS, "use a Unix socket"),
    }
    "Memory" {
        brk | munmap | mremap | mprotect | madvise:
        native("it changes only the caller's memory, as does `mmap` with `MAP_ANONYMOUS`"),
        arch_prctl | sigaltstack: native("it sets only registers and stacks of the caller"),
        mlock | mlock2 | munlock | mlockall | munlockall: emulated(resources::keep_in_memory),
        mincore: emulated(resources::mincore),
        membarrier | mseal | map_shadow_stack | memfd_secret | pkey_alloc | pkey_free |
        pkey_mprotect | userfaultfd:
        absent("not every Linux has them"),
        mbind | set_mempolicy | get_mempolicy | set_mempolicy_home_node | migrate_pages |
        move_pages:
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
        get_robust_list: emulated(futex::get_robust_list),
        clone3 | futex_wait | futex_wake | futex_requeue | futex_waitv | rseq | sched_getattr |
        sched_setattr:
        absent(OLDER_CALLS),
        ptrace | process_vm_readv | process_vm_writev | process_madvise | process_mrelease |
        pidfd_getfd | kcmp |
        perf_event_open:
        refused(EPERM, "a process cannot look into another one; turn off the leak checker or the \
            profiler"),
        seccomp | landlock_create_ruleset | landlock_add_rule | landlock_restrict_self | unshare |
        setns:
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
        clock_settime | settimeofday | adjtimex | clock_adjtime:
            refused(EPERM, "the scenario sets the clocks"),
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
        capset: emulated(identity::capset),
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
        ioprio_get | ioprio_set | add_key | request_key | keyctl | lsm_get_self_attr |
        lsm_set_self_attr |
        lsm_list_modules: absent("not every Linux has them"),
    }
    "Administration" {
        setgroups | sethostname | setdomainname | chroot | pivot_root | mount | umount2 |
        mount_setattr | move_mount | open_tree | open_tree_attr | fsopen | fsconfig | fsmount |
        fspick | open_by_handle_at | quotactl | quotactl_fd | swapon | swapoff | acct | syslog |
        vhangup | reboot | kexec_load | kexec_file_load | init_module |
        finit_module | delete_module | iopl | ioperm | bpf | fanotify_init | fanotify_mark:
        refused(EPERM, "a program is never root"),
        _sysctl | afs_syscall | create_module | epoll_ctl_old | epoll_wait_old | get_kernel_syms |
        getpmsg | putpmsg | lookup_dcookie | nfsservctl | query_module | security | tuxcall |
        uselib | ustat | sysfs | vserver | remap_file_pages | modify_ldt | get_thread_area |
        set_thread_area | restart_syscall | uretprobe:
        refused(ENOSYS, "it is obsolete, or only for the kernel itself"),
    }
};
