// The facts that a program learns about itself, its machine and the time. Their values differ, but their sources must agree.
#include "probe.h"

#include <limits.h>
#include <sched.h>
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
    SOLO(time_pointer),
    SOLO(clocks_agree),
    SOLO(clock_tai),
    SOLO(cpu_clock),
    SOLO(sleep_until),
    {0},
};
