// Signals: who gets them, and which waits they end.
#include "probe.h"

#include <stdatomic.h>
#include <sys/signalfd.h>
#include <sys/time.h>

static volatile sig_atomic_t handled;

static void count_signal(int number) {
    handled++;
    // On a busy machine, the first alarm may come before the wait that it is to end.
    if (number == SIGALRM) alarm(1);
}

// Without SA_RESTART, so the signal ends a blocking call.
static void handle(int number) {
    const struct sigaction action = {.sa_handler = count_signal};
    MUST(sigaction(number, &action, NULL));
}

// Blocks a signal. Returns the set that has only this one.
static sigset_t block(int number) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, number);
    MUST(sigprocmask(SIG_BLOCK, &set, NULL));
    return set;
}

static void start_child_that_ends_soon(void) {
    if (start_child() != 0) return;
    let_others_block();
    _exit(0);
}

// The handler has run when raise returns. raise(3)
static void probe_raise(void) {
    handle(SIGUSR1);
    MUST(raise(SIGUSR1));
    say("handled: %d", handled);
}

// A write to a pipe without readers raises SIGPIPE and fails. pipe(7)
static void probe_sigpipe(void) {
    int ends[2];
    MUST(pipe(ends));
    MUST(close(ends[0]));
    handle(SIGPIPE);
    say_result("write", write(ends[1], "a", 1));
    say("handled: %d", handled);
}

// An alarm ends a pause. alarm(2), pause(2)
static void probe_alarm_pause(void) {
    handle(SIGALRM);
    const long start_ms = now_ms();
    alarm(1);
    pause();
    block(SIGALRM);
    say_whether("handled", handled > 0);
    say_timing(start_ms, 1000);
}

// An alarm ends a read. signal(7)
static void probe_alarm_read(void) {
    int ends[2];
    MUST(pipe(ends));
    handle(SIGALRM);
    alarm(1);
    say_result("read", take(ends[0]));
}

// An alarm and a sleep count the same time. alarm(2), sleep(3)
static void probe_alarm_sleep(void) {
    handle(SIGALRM);
    alarm(1);
    sleep(2);
    say_whether("handled", handled > 0);
}

// A process has an interval timer; PostgreSQL uses it. setitimer(2)
static void probe_setitimer(void) {
    const struct itimerval once = {.it_value = {.tv_sec = 1000}};
    say_status("setitimer", setitimer(ITIMER_REAL, &once, NULL));
}

static void wait_in_sleep(void) {
    sleep_ms(2 * TIMEOUT_MS);
}

static void wait_in_read(void) {
    int ends[2];
    MUST(pipe(ends));
    take(ends[0]);
}

static void wait_in_pause(void) {
    pause();
}

static void signal_waiting_child(int number, void (*wait_in_call)(void)) {
    const pid_t child = start_child();
    if (child == 0) {
        wait_in_call();
        _exit(0);
    }
    let_others_block();
    const long start_ms = now_ms();
    MUST(kill(child, number));
    say("ended by signal: %d", WTERMSIG(join_child(child)));
    say_timing(start_ms, 0);
}

// SIGTERM ends a child that sleeps, at once. signal(7)
static void probe_term_sleeping_child(void) {
    signal_waiting_child(SIGTERM, wait_in_sleep);
}

// SIGTERM ends a child that reads. signal(7)
static void probe_term_reading_child(void) {
    signal_waiting_child(SIGTERM, wait_in_read);
}

// SIGTERM ends a child that waits for a signal. pause(2)
static void probe_term_pausing_child(void) {
    signal_waiting_child(SIGTERM, wait_in_pause);
}

// SIGKILL ends a child that reads. signal(7)
static void probe_kill_child(void) {
    signal_waiting_child(SIGKILL, wait_in_read);
}

// A negative id names a process group. kill(2)
static void probe_kill_own_childs_group(void) {
    const pid_t child = start_child();
    if (child == 0) {
        wait_in_sleep();
        _exit(0);
    }
    MUST(setpgid(child, child));
    say_status("kill", kill(-child, SIGTERM));
}

static atomic_bool has_polled;

static void *poll_nothing(void *unused) {
    const long start_ms = now_ms();
    say_result("poll", poll(NULL, 0, 2 * TIMEOUT_MS));
    say_timing(start_ms, 100);
    has_polled = true;
    return unused;
}

// A signal to a thread ends its poll. It is sent again, in case it came before the poll. signal(7), pthread_kill(3)
static void probe_signal_wakes_poll(void) {
    handle(SIGUSR1);
    const pthread_t thread = start_thread(poll_nothing, NULL);
    for (let_others_block(); !has_polled; let_others_block()) pthread_kill(thread, SIGUSR1);
    pthread_join(thread, NULL);
}

// The end of a child ends a poll. The signal is blocked until the poll begins. ppoll(2)
static void probe_sigchld_poll(void) {
    const struct timespec timeout = {.tv_sec = 2 * TIMEOUT_MS / 1000};
    sigset_t none;
    sigemptyset(&none);
    handle(SIGCHLD);
    block(SIGCHLD);
    const long start_ms = now_ms();
    start_child_that_ends_soon();
    say_result("ppoll", ppoll(NULL, 0, &timeout, &none));
    say_timing(start_ms, 100);
}

static void *wait_for_signal(void *set) {
    int number = 0;
    sigwait(set, &number);
    say("signal: %d", number);
    return NULL;
}

// A thread takes a blocked signal without a handler. sigwait(3)
static void probe_sigwait(void) {
    sigset_t set = block(SIGUSR1);
    const pthread_t thread = start_thread(wait_for_signal, &set);
    let_others_block();
    pthread_kill(thread, SIGUSR1);
    pthread_join(thread, NULL);
}

// The wait for a signal has a timeout. sigtimedwait(2)
static void probe_sigtimedwait(void) {
    const sigset_t set = block(SIGUSR1);
    const struct timespec timeout = {.tv_nsec = 300000000};
    const long start_ms = now_ms();
    say_result("sigtimedwait", sigtimedwait(&set, NULL, &timeout));
    say_timing(start_ms, 300);
}

// A blocked signal can be read from a descriptor. signalfd(2)
static void probe_signalfd(void) {
    const sigset_t set = block(SIGCHLD);
    const int fd = MUST(signalfd(-1, &set, 0));
    start_child_that_ends_soon();
    say_result("read", take(fd));
}

const struct probe signal_probes[] = {
    SOLO(raise),
    SOLO(sigpipe),
    SOLO(alarm_pause),
    SOLO(alarm_read),
    SOLO(alarm_sleep),
    SOLO(setitimer),
    SOLO(term_sleeping_child),
    SOLO(term_reading_child),
    SOLO(term_pausing_child),
    SOLO(kill_child),
    SOLO(kill_own_childs_group),
    SOLO(signal_wakes_poll),
    SOLO(sigchld_poll),
    SOLO(sigwait),
    SOLO(sigtimedwait),
    SOLO(signalfd),
    {0},
};
