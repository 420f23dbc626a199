// Pipes, descriptors for events, and the calls that wait for several descriptors.
#include "probe.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/select.h>
#include <sys/stat.h>
#include <sys/timerfd.h>

// A pipe ends when its last writer has gone. pipe(7)
static void probe_pipe_eof(void) {
    int ends[2];
    MUST(pipe(ends));
    if (start_child() == 0) {
        put(ends[1], "abc");
        _exit(0);
    }
    MUST(close(ends[1]));
    say("read: %ld", drain(ends[0]));
}

// A blocking write of more than a pipe holds writes everything. pipe(7)
static void probe_pipe_big_write(void) {
    int ends[2];
    MUST(pipe(ends));
    if (start_child() == 0) {
        MUST(close(ends[1]));
        drain(ends[0]);
        _exit(0);
    }
    say_result("write", write(ends[1], zeros, 200000));
}

// Opening a named pipe waits for the other end. fifo(7)
static void probe_fifo(void) {
    MUST(mkfifo("fifo", 0600));
    if (start_child() == 0) {
        put(MUST(open("fifo", O_WRONLY)), "abc");
        _exit(0);
    }
    say("read: %ld", drain(MUST(open("fifo", O_RDONLY))));
}

// As a semaphore, an eventfd gives one for each read. eventfd(2)
static void probe_eventfd(void) {
    const int fd = MUST(eventfd(0, EFD_SEMAPHORE));
    if (start_child() == 0) {
        let_others_block();
        MUST(eventfd_write(fd, 2));
        _exit(0);
    }
    for (int index = 0; index < 2; index++) {
        eventfd_t value;
        MUST(eventfd_read(fd, &value));
        say("read: %lu", value);
    }
}

// A timer makes its descriptor readable. timerfd_create(2)
static void probe_timerfd(void) {
    const int fd = MUST(timerfd_create(CLOCK_MONOTONIC, 0));
    const struct itimerspec once = {.it_value = {.tv_nsec = 300000000}};
    const long start_ms = now_ms();
    MUST(timerfd_settime(fd, 0, &once, NULL));
    say_result("read", take(fd));
    say_timing(start_ms, 300);
}

// Linux writes the remaining time into the timeout. select(2)
static void probe_select_remaining(void) {
    struct timeval timeout = {.tv_usec = 200000};
    MUST(select(0, NULL, NULL, NULL, &timeout));
    say("remaining: %ld", timeout.tv_usec);
}

static void watch(int epoll, int operation, int fd, uint32_t events) {
    struct epoll_event event = {.events = events};
    MUST(epoll_ctl(epoll, operation, fd, &event));
}

static int count_events(int epoll, int timeout_ms) {
    struct epoll_event event;
    return epoll_wait(epoll, &event, 1, timeout_ms);
}

// Writes once, and once more when the client asks.
static void serve_two_parts(int fd) {
    put(fd, "abc");
    receive_number();
    put(fd, "def");
    send_number(0);
}

// With EPOLLET, only new data is an event, and not data that is still unread. epoll(7)
static void probe_epoll_edge(void) {
    const int fd = tcp_connection();
    if (is_server) {
        serve_two_parts(fd);
        return;
    }
    const int epoll = MUST(epoll_create1(0));
    // Data that arrives while epoll looks at the socket may count twice.
    await(fd, POLLIN);
    let_others_block();
    watch(epoll, EPOLL_CTL_ADD, fd, EPOLLIN | EPOLLET);
    say_result("with data", count_events(epoll, TIMEOUT_MS));
    say_result("with the same data", count_events(epoll, 50));
    send_number(0);
    say_result("with more data", count_events(epoll, TIMEOUT_MS));
    receive_number();
}

// With EPOLLONESHOT, a descriptor has one event until it is armed again. epoll_ctl(2)
static void probe_epoll_oneshot(void) {
    const int fd = tcp_connection();
    if (is_server) {
        serve_two_parts(fd);
        return;
    }
    const int epoll = MUST(epoll_create1(0));
    watch(epoll, EPOLL_CTL_ADD, fd, EPOLLIN | EPOLLONESHOT);
    say_result("with data", count_events(epoll, TIMEOUT_MS));
    send_number(0);
    receive_number();
    say_result("with more data", count_events(epoll, 100));
    watch(epoll, EPOLL_CTL_MOD, fd, EPOLLIN | EPOLLONESHOT);
    say_result("armed again", count_events(epoll, TIMEOUT_MS));
}

// Standard output is a pipe, as under Maelstrom, so epoll takes it. asyncio relies on that. epoll_ctl(2)
static void probe_poll_stdout(void) {
    struct epoll_event event = {.events = EPOLLOUT};
    say_status("epoll_ctl", epoll_ctl(MUST(epoll_create1(0)), EPOLL_CTL_ADD, STDOUT_FILENO, &event));
}

const struct probe polling_probes[] = {
    SOLO(pipe_eof),
    SOLO(pipe_big_write),
    SOLO(fifo),
    SOLO(eventfd),
    SOLO(timerfd),
    SOLO(select_remaining),
    PAIR(epoll_edge),
    PAIR(epoll_oneshot),
    SOLO(poll_stdout),
    {0},
};
