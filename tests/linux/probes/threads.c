// Threads that wait without blocking, handlers of signals in detail, and locks whose owner ends.
#include "probe.h"

#include <setjmp.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>

static atomic_int turn;

static void take_turns(int first) {
    for (int own = first; own < 6; own += 2) {
        while (turn != own) {}
        say("turn %d", own);
        turn++;
    }
}

static void *take_odd_turns(void *unused) {
    sleep_ms(20);
    take_turns(1);
    return unused;
}

// Two threads wait for each other in loops without a system call.
static void probe_spin_lock(void) {
    const pthread_t other = start_thread(take_odd_turns, NULL);
    take_turns(0);
    pthread_join(other, NULL);
}

static void *pass_on_silently(void *first) {
    for (int own = first != NULL; own < 6; own += 2) {
        while (turn != own) {}
        turn++;
    }
    return NULL;
}

// The same, and neither makes a call between its turns.
static void probe_spin_without_any_call(void) {
    const pthread_t other = start_thread(pass_on_silently, &turn);
    pass_on_silently(NULL);
    pthread_join(other, NULL);
    say("turns: %d", turn);
}

static void note_signal(int signal) { turn = signal; }

static void handle(int signal, void (*handler)(int), int flags) {
    const struct sigaction action = {.sa_handler = handler, .sa_flags = flags};
    MUST(sigaction(signal, &action, NULL));
}

static void alarm_soon(void) { MUST(setitimer(ITIMER_REAL, &(struct itimerval){.it_value.tv_usec = 50000}, NULL)); }

// A signal ends such a loop, too.
static void probe_spin_until_signal(void) {
    handle(SIGALRM, note_signal, 0);
    alarm_soon();
    while (turn == 0) {}
    say_whether("it is the alarm", turn == SIGALRM);
}

static void *create_file_soon(void *unused) {
    sleep_ms(200);
    MUST(creat("ready", 0600));
    return unused;
}

// Time passes while a thread polls without sleeping.
static void probe_busy_polling(void) {
    const long start = now_ms();
    start_thread(create_file_soon, NULL);
    while (access("ready", F_OK) != 0) {}
    say_timing(start, 200);
}

static sigjmp_buf recovery;
static char alternate_stack[1 << 16], *fault_address, *handler_stack;

static void recover(int signal, siginfo_t *information, void *context) {
    (void)context;
    fault_address = information->si_addr;
    handler_stack = __builtin_frame_address(0);
    siglongjmp(recovery, signal);
}

// The handler of a fault gets its address, runs on its own stack, and may jump out. sigaction(2), sigaltstack(2)
static void probe_fault_handler(void) {
    MUST(sigaltstack(&(stack_t){.ss_sp = alternate_stack, .ss_size = sizeof alternate_stack}, NULL));
    const struct sigaction action = {.sa_sigaction = recover, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    MUST(sigaction(SIGSEGV, &action, NULL));
    char *volatile page = mmap(NULL, 4096, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    for (volatile int offset = 1; offset < 3; offset++) {
        if (sigsetjmp(recovery, true) == 0) page[offset] = 1;
        say("offset: %td", fault_address - page);
        say_whether("on its stack", (size_t)(handler_stack - alternate_stack) < sizeof alternate_stack);
    }
}

static int ends[2];

static void fill_pipe(int signal) { put(ends[1], signal == SIGALRM ? "abc" : ""); }

// With SA_RESTART, an interrupted read begins again. signal(7)
static void probe_restart(void) {
    MUST(pipe(ends));
    handle(SIGALRM, fill_pipe, SA_RESTART);
    alarm_soon();
    say_result("read", take(ends[0]));
}

static void say_value(int signal, siginfo_t *information, void *context) {
    (void)context;
    say("%s signal with %d", signal == SIGUSR1 ? "standard" : "real-time", information->si_value.sival_int);
}

// Standard signals are merged while they are blocked; real-time ones are queued. sigqueue(3)
static void probe_queued_signals(void) {
    struct sigaction action = {.sa_sigaction = say_value, .sa_flags = SA_SIGINFO};
    sigfillset(&action.sa_mask);
    MUST(sigprocmask(SIG_BLOCK, &action.sa_mask, NULL));
    for (int value = 0; value < 4; value++) {
        const int signal = value % 2 ? SIGUSR1 : SIGRTMIN;
        MUST(sigaction(signal, &action, NULL));
        MUST(sigqueue(getpid(), signal, (union sigval){.sival_int = value}));
    }
    MUST(sigprocmask(SIG_UNBLOCK, &action.sa_mask, NULL));
}

// A parent learns when its child stops and continues. waitpid(2)
static void probe_stop_and_continue(void) {
    const pid_t child = start_child();
    while (child == 0) pause();
    int status = 0;
    MUST(kill(child, SIGSTOP));
    MUST(waitpid(child, &status, WUNTRACED));
    say_whether("stopped", WIFSTOPPED(status) && WSTOPSIG(status) == SIGSTOP);
    MUST(kill(child, SIGCONT));
    MUST(waitpid(child, &status, WCONTINUED));
    say_whether("continued", WIFCONTINUED(status));
    MUST(kill(child, SIGTERM));
    say("signal: %d", WTERMSIG(join_child(child)));
}

static void *execute_script(void *unused) {
    execl("./script", "script", "7", NULL);
    return unused;
}

// Any thread can load a program, which may be a script that it has just written. execve(2)
static void probe_exec_in_thread(void) {
    const int script = MUST(creat("script", 0700));
    put(script, "#!/bin/sh -e\nexit $1\n");
    close(script);
    const pid_t child = start_child();
    if (child == 0) _exit(pthread_join(start_thread(execute_script, NULL), NULL));
    say("exit code: %d", WEXITSTATUS(join_child(child)));
}

// A robust lock reports that its owner has ended, also with priority inheritance. pthread_mutexattr_setrobust(3)
static void probe_robust_lock(void) {
    pthread_mutex_t *lock = mmap(NULL, sizeof *lock, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    for (int inherits = 0; inherits < 2; inherits++) {
        pthread_mutexattr_t kind;
        pthread_mutexattr_init(&kind);
        pthread_mutexattr_setpshared(&kind, PTHREAD_PROCESS_SHARED);
        pthread_mutexattr_setrobust(&kind, PTHREAD_MUTEX_ROBUST);
        pthread_mutexattr_setprotocol(&kind, inherits ? PTHREAD_PRIO_INHERIT : PTHREAD_PRIO_NONE);
        pthread_mutex_init(lock, &kind);
        MUST(pipe(ends));
        if (start_child() == 0) {
            pthread_mutex_lock(lock);
            put(ends[1], "locked");
            let_others_block();
            _exit(0);
        }
        take(ends[0]);
        say("lock: %s", strerror(pthread_mutex_lock(lock)));
        pthread_mutex_consistent(lock);
        say("unlock: %s", strerror(pthread_mutex_unlock(lock)));
    }
}

static void report_expiry(union sigval value) { put(ends[1], value.sival_ptr); }

// A timer can start a thread. timer_create(2)
static void probe_posix_timer(void) {
    MUST(pipe(ends));
    struct sigevent event = {.sigev_notify = SIGEV_THREAD, .sigev_notify_function = report_expiry};
    event.sigev_value.sival_ptr = "rang";
    timer_t timer;
    MUST(timer_create(CLOCK_MONOTONIC, &event, &timer));
    const long start = now_ms();
    MUST(timer_settime(timer, 0, &(struct itimerspec){.it_value.tv_nsec = 100000000}, NULL));
    say_result("read", take(ends[0]));
    say_timing(start, 100);
}

// A timer has one pending signal, however often it expires. timer_getoverrun(2)
static void probe_timer_overrun(void) {
    sigset_t set;
    sigfillset(&set);
    MUST(sigprocmask(SIG_BLOCK, &set, NULL));
    timer_t timer;
    MUST(timer_create(CLOCK_MONOTONIC, &(struct sigevent){.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGRTMIN}, &timer));
    MUST(timer_settime(timer, 0, &(struct itimerspec){{0, 1000000}, {0, 1000000}}, NULL));
    sleep_ms(50);
    siginfo_t information;
    MUST(sigwaitinfo(&set, &information));
    say_whether("it counts the others", information.si_overrun > 10 && timer_getoverrun(timer) > 10);
    // Under elara the probe lives on after its end, and the timer would expire a million times.
    MUST(timer_delete(timer));
}

// A timer that starts in the past counts the intervals since then, and keeps its phase. timer_settime(2)
static void probe_timer_past(void) {
    sigset_t set;
    sigfillset(&set);
    MUST(sigprocmask(SIG_BLOCK, &set, NULL));
    timer_t timer;
    MUST(timer_create(CLOCK_REALTIME, &(struct sigevent){.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGRTMIN}, &timer));
    struct itimerspec setting = {.it_interval.tv_sec = 100};
    MUST(clock_gettime(CLOCK_REALTIME, &setting.it_value));
    setting.it_value.tv_sec -= 250;
    MUST(timer_settime(timer, TIMER_ABSTIME, &setting, NULL));
    siginfo_t information;
    MUST(sigwaitinfo(&set, &information));
    say("%d overruns", information.si_overrun);
    MUST(timer_gettime(timer, &setting));
    say_whether("the next expiry is at most 50 s away", setting.it_value.tv_sec <= 50);
    MUST(timer_delete(timer));
}

// Even a poll that does not wait takes a signal that its mask lets in. ppoll(2)
static void probe_mask_without_waiting(void) {
    sigset_t set;
    sigfillset(&set);
    handle(SIGUSR1, note_signal, 0);
    MUST(sigprocmask(SIG_BLOCK, &set, NULL));
    raise(SIGUSR1);
    sigemptyset(&set);
    say_result("ppoll", ppoll(NULL, 0, &(struct timespec){0}, &set));
    say_whether("it was handled", turn == SIGUSR1);
}

const struct probe thread_probes[] = {
    SOLO(timer_overrun),
    SOLO(timer_past),
    SOLO(mask_without_waiting),
    SOLO(spin_lock),
    SOLO(spin_without_any_call),
    SOLO(spin_until_signal),
    SOLO(busy_polling),
    SOLO(fault_handler),
    SOLO(restart),
    SOLO(queued_signals),
    SOLO(stop_and_continue),
    SOLO(exec_in_thread),
    SOLO(robust_lock),
    SOLO(posix_timer),
    {0},
};
