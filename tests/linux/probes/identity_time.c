// The facts that a program learns about itself, its machine and the time. Their values differ, but their sources must agree.
#include "probe.h"

#include <dirent.h>
#include <limits.h>
#include <pwd.h>
#include <sched.h>
#include <sys/auxv.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>
#include <sys/time.h>
#include <sys/utsname.h>

// A process has one id: in getpid, in /proc, and as that of its first thread. proc(5), gettid(2)
static void probe_pid_views(void) {
    char link[32] = "";
    MUST(readlink("/proc/self", link, sizeof link - 1));
    say_whether("/proc/self agrees", atoi(link) == getpid());
    say_whether("gettid agrees", gettid() == getpid());
}

// A child knows its parent by the id that the parent knows. getppid(2)
static void probe_parent_check(void) {
    const pid_t parent = getpid(), child = start_child();
    if (child == 0) {
        say_whether("getppid agrees", getppid() == parent);
        _exit(0);
    }
    join_child(child);
}

// A machine has one name. uname(2), gethostname(2)
static void probe_hostname(void) {
    struct utsname machine;
    char name[HOST_NAME_MAX + 1];
    MUST(uname(&machine));
    MUST(gethostname(name, sizeof name));
    say("system: %s", machine.sysname);
    say_whether("the names agree", strcmp(name, machine.nodename) == 0);
}

// A process that asks for all processors gets those that are online, unless a cpuset limits it. sched_setaffinity(2), sysconf(3)
static void probe_cpu_counts(void) {
    cpu_set_t set;
    memset(&set, 0xff, sizeof set);
    MUST(sched_setaffinity(0, sizeof set, &set));
    MUST(sched_getaffinity(0, sizeof set, &set));
    say_whether("the counts agree", CPU_COUNT(&set) == sysconf(_SC_NPROCESSORS_ONLN));
}

// A machine has one size of memory. sysinfo(2), proc(5)
static void probe_memory_size(void) {
    struct sysinfo machine;
    char text[64] = "";
    long total_kib = 0;
    MUST(read(MUST(open("/proc/meminfo", O_RDONLY)), text, sizeof text - 1));
    sscanf(text, "MemTotal: %ld", &total_kib);
    say_status("sysinfo", sysinfo(&machine));
    say_whether("sysconf agrees", sysconf(_SC_PHYS_PAGES) == total_kib / (sysconf(_SC_PAGESIZE) / 1024));
}

// The files in /proc that runtimes read are there. proc(5)
static void probe_proc_files(void) {
    char path[PATH_MAX];
    say_status("status", open("/proc/self/status", O_RDONLY));
    say_status("maps", open("/proc/self/maps", O_RDONLY));
    say_status("exe", readlink("/proc/self/exe", path, sizeof path));
}

// The start of a file, as a text that is valid until the next call.
static const char *text_of(const char *path) {
    static char text[8192];
    const int fd = MUST(open(path, O_RDONLY));
    text[MUST(read(fd, text, sizeof text - 1))] = '\0';
    close(fd);
    return text;
}

// The number after a label in a file, or -1.
static long number_after(const char *path, const char *label, int base) {
    const char *const found = strstr(text_of(path), label);
    return found == NULL ? -1 : strtol(found + strlen(label), NULL, base);
}

// The files about a process agree with its system calls. proc_pid_stat(5), proc_pid_status(5), proc_pid_limits(5)
static void probe_proc_status(void) {
    struct rlimit limit;
    struct stat directory;
    int parent = 0, group = 0, fields = 1;
    char state = '?';
    MUST(pthread_setname_np(pthread_self(), "a (name)"));
    MUST(getrlimit(RLIMIT_NOFILE, &limit));
    MUST(stat("/proc/self", &directory));
    signal(SIGUSR1, SIG_IGN);
    umask(027);
    const char *const rest = strrchr(text_of("/proc/self/stat"), ')');
    sscanf(rest, ") %c %d %d", &state, &parent, &group);
    for (const char *next = rest; *next != '\0'; next++) fields += *next == ' ';
    say("state %c, %d fields after the id", state, fields);
    say_whether("the parent and the group agree", parent == getppid() && group == getpgrp());
    say_whether("the name agrees", strcmp(text_of("/proc/self/comm"), "a (name)\n") == 0);
    say_whether("the user agrees", number_after("/proc/self/status", "Uid:", 10) == getuid() && directory.st_uid == getuid());
    say_whether("SIGUSR1 is ignored", number_after("/proc/self/status", "SigIgn:", 16) >> (SIGUSR1 - 1) & 1);
    say("umask: %lo", number_after("/proc/self/status", "Umask:", 8));
    say_whether("the limit agrees", number_after("/proc/self/limits", "Max open files", 10) == (long)limit.rlim_cur);
}

static void *look_at_own_thread(void *unused) {
    int entries = 0;
    DIR *const threads = opendir("/proc/self/task");
    while (readdir(threads) != NULL) entries++;
    say("entries: %d, threads: %ld", entries, number_after("/proc/self/status", "Threads:", 10));
    say_whether("thread-self agrees", atoi(text_of("/proc/thread-self/stat")) == gettid());
    return unused;
}

// Each thread has a directory. proc_pid_task(5)
static void probe_proc_threads(void) {
    pthread_join(start_thread(look_at_own_thread, NULL), NULL);
}

// A zombie has a state and no command line, until it is reaped. proc_pid_stat(5), proc_pid_cmdline(5)
static void probe_proc_zombie(void) {
    char path[64];
    siginfo_t information;
    const pid_t child = start_child();
    if (child == 0) _exit(0);
    MUST(waitid(P_PID, child, &information, WEXITED | WNOWAIT));
    snprintf(path, sizeof path, "/proc/%d/stat", child);
    say("state: %c", strrchr(text_of(path), ')')[2]);
    snprintf(path, sizeof path, "/proc/%d/cmdline", child);
    say("command line: '%s'", text_of(path));
    join_child(child);
    say_status("open", open(path, O_RDONLY));
}

// The C library finds the first thread's stack in /proc/self/maps. pthread_getattr_np(3)
static void probe_main_stack(void) {
    pthread_attr_t attributes;
    void *start = NULL;
    size_t size = 0;
    say_result("pthread_getattr_np", pthread_getattr_np(pthread_self(), &attributes));
    pthread_attr_getstack(&attributes, &start, &size);
    say_whether("it contains a local variable", (char *)start < (char *)&size && (char *)&size < (char *)start + size);
}

// The auxiliary vector in /proc is the one that the program got. proc_pid_auxv(5)
static void probe_proc_auxv(void) {
    unsigned long entry[2];
    const int fd = MUST(open("/proc/self/auxv", O_RDONLY));
    while (MUST(read(fd, entry, sizeof entry)) == sizeof entry) {
        if (entry[0] == AT_PAGESZ || entry[0] == AT_UID) say_whether("it agrees", entry[1] == getauxval(entry[0]));
    }
}

// Root has a name, and each random UUID is new. getpwuid(3), random(4)
static void probe_names_and_ids(void) {
    char first[64];
    const struct passwd *const root = getpwuid(0);
    say("user 0: %s", root == NULL ? "none" : root->pw_name);
    snprintf(first, sizeof first, "%.60s", text_of("/proc/sys/kernel/random/uuid"));
    say("a UUID has %zu bytes", strlen(first));
    say_whether("the next is the same", strcmp(first, text_of("/proc/sys/kernel/random/uuid")) == 0);
}

// The call time also stores its result. time(2)
static void probe_time_pointer(void) {
    time_t stored = 0;
    const time_t returned = time(&stored);
    say_whether("stored", stored == returned);
}

static time_t seconds_of(clockid_t clock) {
    struct timespec now;
    MUST(clock_gettime(clock, &now));
    return now.tv_sec;
}

// All ways to read the wall clock agree. The coarse ones lag a little. clock_gettime(2), gettimeofday(2), time(2)
static void probe_clocks_agree(void) {
    struct timeval day;
    const time_t first = seconds_of(CLOCK_REALTIME) - 1;
    MUST(gettimeofday(&day, NULL));
    const time_t coarse = seconds_of(CLOCK_REALTIME_COARSE), plain = time(NULL);
    const time_t last = seconds_of(CLOCK_REALTIME);
    say_whether("gettimeofday agrees", first <= day.tv_sec && day.tv_sec <= last);
    say_whether("the coarse clock agrees", first <= coarse && coarse <= last);
    say_whether("time agrees", first <= plain && plain <= last);
}

// Atomic time is the wall clock, plus at most the 37 leap seconds. clock_gettime(2)
static void probe_clock_tai(void) {
    say_whether("near the wall clock", labs(seconds_of(CLOCK_TAI) - time(NULL)) < 60);
}

// Sleeping takes no processor time. clock(3)
static void probe_cpu_clock(void) {
    const clock_t before = clock();
    sleep_ms(500);
    say_whether("the sleep counts", clock() - before > CLOCKS_PER_SEC / 4);
}

// A sleep can have a deadline instead of a duration. clock_nanosleep(2)
static void probe_sleep_until(void) {
    struct timespec deadline;
    const long start_ms = now_ms();
    MUST(clock_gettime(CLOCK_MONOTONIC, &deadline));
    deadline.tv_sec += 1;
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &deadline, NULL);
    say_timing(start_ms, 1000);
}

const struct probe identity_time_probes[] = {
    SOLO(pid_views),
    SOLO(parent_check),
    SOLO(hostname),
    SOLO(cpu_counts),
    SOLO(memory_size),
    SOLO(proc_files),
    SOLO(proc_status),
    SOLO(proc_threads),
    SOLO(proc_zombie),
    SOLO(main_stack),
    SOLO(proc_auxv),
    SOLO(names_and_ids),
    SOLO(time_pointer),
    SOLO(clocks_agree),
    SOLO(clock_tai),
    SOLO(cpu_clock),
    SOLO(sleep_until),
    {0},
};
