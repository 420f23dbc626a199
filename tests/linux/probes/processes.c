// Processes and threads: how they end, and how they wait for each other.
#include "probe.h"

#include <linux/futex.h>
#include <semaphore.h>
#include <sys/mman.h>
#include <sys/syscall.h>

// The parent learns which child has ended, and its exit code. waitpid(2)
static void probe_wait_status(void) {
    const pid_t child = start_child();
    if (child == 0) _exit(7);
    int status = 0;
    say_whether("it is the child", waitpid(child, &status, 0) == child);
    say("exit code: %d", WEXITSTATUS(status));
}

// When no child is left, wait fails. wait(2)
static void probe_wait_for_all(void) {
    for (int index = 0; index < 2; index++) {
        if (start_child() == 0) _exit(0);
    }
    for (int index = 0; index < 3; index++) say_status("wait", wait(NULL));
}

// A shell runs a command, and a pipeline. system(3), popen(3)
static void probe_system(void) {
    say("exit code: %d", WEXITSTATUS(system("exit 3")));
    FILE *output = popen("echo abc | tr a x", "r");
    char text[4] = "";
    must("popen", output != NULL && fgets(text, sizeof text, output) != NULL ? 0 : -1);
    say("output: %s", text);
    say_result("pclose", pclose(output));
}

// A shell waits for a job in the background. sh(1), sigsuspend(2)
static void probe_shell_wait(void) {
    say_result("system", system("sleep 0.1 & wait"));
}

// The command timeout ends another one. timeout(1)
static void probe_timeout_command(void) {
    const long start_ms = now_ms();
    say("exit code: %d", WEXITSTATUS(system("timeout --foreground 0.2 sleep 20")));
    say_timing(start_ms, 200);
}

static void *sleep_for_ever(void *unused) {
    while (true) sleep(3);
    return unused;
}

// A thread is cancelled while it sleeps. pthread_cancel(3)
static void probe_cancel(void) {
    const pthread_t thread = start_thread(sleep_for_ever, NULL);
    let_others_block();
    const long start_ms = now_ms();
    pthread_cancel(thread);
    pthread_join(thread, NULL);
    say_timing(start_ms, 0);
}

static void *read_for_ever(void *unused) {
    int ends[2];
    MUST(pipe(ends));
    take(ends[0]);
    return unused;
}

// To change an id, the C library signals all threads, also blocked ones, and waits for them. nptl(7)
static void probe_setuid_with_threads(void) {
    start_thread(read_for_ever, NULL);
    let_others_block();
    say_status("setgid", setgid(getgid()));
}

static void *outlive_main_thread(void *unused) {
    (void)unused;
    let_others_block();
    say("still running");
    finish();
}

// A process lives on when its first thread has ended. pthread_exit(3)
static void probe_main_thread_exits(void) {
    start_thread(outlive_main_thread, NULL);
    pthread_exit(NULL);
}

// The timeout of FUTEX_WAIT is relative. futex(2)
static void probe_futex_timeout(void) {
    uint32_t word = 0;
    const struct timespec timeout = {.tv_nsec = 300000000};
    const long start_ms = now_ms();
    say_result("futex", syscall(SYS_futex, &word, FUTEX_WAIT, 0, &timeout));
    say_timing(start_ms, 300);
}

// The deadline of a condition variable is on the wall clock. pthread_cond_timedwait(3)
static void probe_cond_timeout(void) {
    pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    pthread_cond_t condition = PTHREAD_COND_INITIALIZER;
    struct timespec deadline;
    const long start_ms = now_ms();
    MUST(clock_gettime(CLOCK_REALTIME, &deadline));
    deadline.tv_sec += 1;
    pthread_mutex_lock(&mutex);
    errno = pthread_cond_timedwait(&condition, &mutex, &deadline);
    say_status("pthread_cond_timedwait", -errno);
    say_timing(start_ms, 1000);
}

// A semaphore in shared memory wakes another process. sem_init(3)
static void probe_shared_semaphore(void) {
    sem_t *semaphore = (sem_t *)MUST((long)mmap(NULL, sizeof(sem_t), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
    MUST(sem_init(semaphore, true, 0));
    if (start_child() == 0) {
        let_others_block();
        MUST(sem_post(semaphore));
        _exit(0);
    }
    say_status("sem_wait", sem_wait(semaphore));
}

static void say_clone(const char *name, long flags) {
    int id_or_pidfd;
    const long child = syscall(SYS_clone, flags | SIGCHLD, NULL, &id_or_pidfd, NULL, NULL);
    if (child == 0) _exit(0);
    say_status(name, child);
    if (child > 0) join_child(child);
}

// The child's id and its pidfd are stored at the same address, so a call cannot ask for both. clone(2)
static void probe_clone_pidfd(void) {
    say_clone("a pidfd", CLONE_PIDFD);
    say_clone("with the id", CLONE_PIDFD | CLONE_PARENT_SETTID);
    say_clone("detached", CLONE_PIDFD | CLONE_DETACHED);
}

const struct probe process_probes[] = {
    SOLO(wait_status),
    SOLO(wait_for_all),
    SOLO(system),
    SOLO(shell_wait),
    SOLO(timeout_command),
    SOLO(cancel),
    SOLO(setuid_with_threads),
    SOLO(main_thread_exits),
    SOLO(futex_timeout),
    SOLO(cond_timeout),
    SOLO(shared_semaphore),
    SOLO(clone_pidfd),
    {0},
};
