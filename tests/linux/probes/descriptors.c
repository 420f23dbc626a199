// Descriptors, and the finer points of pipes, epoll, terminals and shared memory.
#include "probe.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/select.h>
#include <sys/sendfile.h>
#include <sys/shm.h>
#include <sys/stat.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <termios.h>

// An address at which nothing is mapped.
static void *volatile nowhere = (void *)8;

static int events_of(int fd) {
    struct pollfd entry = {.fd = fd, .events = POLLIN | POLLOUT};
    MUST(poll(&entry, 1, 0));
    return entry.revents;
}

// Says the bytes of one read, as numbers.
static void say_bytes(const char *what, int fd) {
    unsigned char bytes[16];
    char text[80] = "";
    const long count = MUST(read(fd, bytes, sizeof bytes));
    for (long index = 0; index < count; index++) sprintf(text + strlen(text), " %d", bytes[index]);
    say("%s:%s", what, text);
}

// Copies share the status flags, but not the flag that closes them. dup(2), fcntl(2)
static void probe_duplicates(void) {
    int ends[2];
    MUST(pipe2(ends, O_CLOEXEC));
    say_result("F_DUPFD", fcntl(ends[0], F_DUPFD, 100));
    say_result("F_GETFD", fcntl(100, F_GETFD));
    MUST(fcntl(100, F_SETFL, O_NONBLOCK | O_RDWR));
    say_result("F_GETFL", fcntl(ends[0], F_GETFL));
    say_result("dup2 to itself", dup2(100, 100));
    say_result("dup3 to itself", dup3(100, 100, 0));
    say_result("dup2 to a negative number", dup2(100, -1));
    say_result("write to the reading end", write(100, "a", 1));
    say_result("pread", pread(100, zeros, 1, 0));
    MUST(close_range(100, ~0U, CLOSE_RANGE_CLOEXEC));
    say_result("F_GETFD", fcntl(100, F_GETFD));
    MUST(close_range(100, ~0U, 0));
    say_result("close", close(100));
}

// A pipe holds pages, and a short write is all or nothing. pipe(7)
static void probe_pipe_capacity(void) {
    int ends[2], unread;
    MUST(pipe2(ends, O_NONBLOCK));
    say_result("F_SETPIPE_SZ", fcntl(ends[1], F_SETPIPE_SZ, 5000));
    for (int index = 0; index < 3; index++) say_result("write", write(ends[1], zeros, 3000));
    say_result("a write that fits the last page", write(ends[1], zeros, 1000));
    say_result("F_SETPIPE_SZ", fcntl(ends[1], F_SETPIPE_SZ, 1));
    MUST(ioctl(ends[0], FIONREAD, &unread));
    say("unread: %d, events: %d", unread, events_of(ends[1]));
    say_result("a read to nowhere", read(ends[0], nowhere, 1));
    say_result("read", take(ends[0]));
    say_result("a long write", write(ends[1], zeros, 10000));
    MUST(close(ends[0]));
    signal(SIGPIPE, SIG_IGN);
    say("events: %d", events_of(ends[1]));
    say_result("write", write(ends[1], zeros, 1));
}

// The reader of a named pipe sees a hang-up only after there was a writer. fifo(7)
static void probe_fifo_hang_up(void) {
    MUST(mkfifo("fifo", 0600));
    say_status("a writer alone", open("fifo", O_WRONLY | O_NONBLOCK));
    const int reader = MUST(open("fifo", O_RDONLY | O_NONBLOCK));
    say("events: %d", events_of(reader));
    MUST(close(MUST(open("fifo", O_WRONLY))));
    say("events: %d", events_of(reader));
}

// Bytes that the destination does not accept stay in the source. sendfile(2), splice(2), tee(2), copy_file_range(2)
static void probe_splice(void) {
    int first[2], second[2];
    MUST(pipe2(first, O_NONBLOCK));
    MUST(pipe2(second, O_NONBLOCK));
    const int file = MUST(open("file", O_RDWR | O_CREAT, 0600));
    MUST(pwrite(file, zeros, 100000, 0));
    say_result("sendfile", sendfile(first[1], file, NULL, 1 << 30));
    say_result("sendfile", sendfile(first[1], file, NULL, 1 << 30));
    say_result("position", lseek(file, 0, SEEK_CUR));
    say_result("tee", tee(first[0], second[1], 5, 0));
    off_t offset = 99999;
    say_result("splice", splice(second[0], NULL, file, &offset, 100, 0));
    say("offset: %ld", offset);
    say_result("read", take(first[0]));
    say_result("copy_file_range", copy_file_range(file, NULL, MUST(creat("copy", 0600)), NULL, 1 << 30, 0));
}

static int watch(int epoll, int fd, uint32_t events, uint32_t number) {
    struct epoll_event event = {.events = events, .data.u32 = number};
    return epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event);
}

static void say_ready(int epoll, int count_max) {
    struct epoll_event events[4];
    char text[40] = "";
    const long count = MUST(epoll_wait(epoll, events, count_max, 0));
    for (long index = 0; index < count; index++) sprintf(text + strlen(text), " %u", events[index].data.u32);
    say("ready:%s", text);
}

// Files come in the order in which they became ready, and take turns. epoll_wait(2)
static void probe_epoll_order(void) {
    const int epoll = MUST(epoll_create1(0));
    int counters[4];
    for (int index = 0; index < 4; index++) {
        counters[index] = MUST(eventfd(0, 0));
        MUST(watch(epoll, counters[index], EPOLLIN | (index == 3 ? EPOLLET : 0), index));
    }
    for (int index = 0; index < 4; index++) MUST(eventfd_write(counters[(index + 2) % 4], 1));
    say_result("to nowhere", epoll_wait(epoll, nowhere, 4, 0));
    for (int round = 0; round < 3; round++) say_ready(epoll, 2);
    MUST(eventfd_write(counters[3], 1));
    say_ready(epoll, 4);
}

// An interest ends with the last descriptor of its description. epoll(7)
static void probe_epoll_close(void) {
    const int epoll = MUST(epoll_create1(0)), counter = MUST(eventfd(1, 0)), copy = MUST(dup(counter));
    MUST(watch(epoll, counter, EPOLLIN, 1));
    say_result("again", watch(epoll, counter, EPOLLIN, 1));
    MUST(dup2(MUST(eventfd(1, 0)), counter));
    say_result("another file with its number", watch(epoll, counter, EPOLLIN, 2));
    say_ready(epoll, 4);
    MUST(close(copy));
    say_ready(epoll, 4);
    say_result("a regular file", watch(epoll, MUST(creat("file", 0600)), EPOLLIN, 3));
}

// Instances may watch each other, but neither in a circle nor in a long chain. epoll_ctl(2)
static void probe_epoll_nested(void) {
    int chain[6];
    for (int index = 0; index < 6; index++) chain[index] = MUST(epoll_create1(0));
    for (int index = 0; index < 5; index++) say_result("link", watch(chain[index], chain[index + 1], EPOLLIN, index));
    say_result("circle", watch(chain[2], chain[0], EPOLLIN, 0));
    const int counter = MUST(eventfd(0, 0));
    MUST(watch(chain[2], counter, EPOLLIN, 9));
    MUST(eventfd_write(counter, 1));
    say_ready(chain[0], 4);
    take(counter);
    say("events: %d", events_of(chain[0]));
}

// `poll` marks a closed descriptor, and `select` fails. poll(2), select(2)
static void probe_poll_closed(void) {
    const int fd = MUST(eventfd(0, 0));
    MUST(close(fd));
    say("events: %d, of a negative number: %d", events_of(fd), events_of(-1));
    fd_set set;
    FD_ZERO(&set);
    FD_SET(fd, &set);
    say_result("select", select(fd + 1, &set, NULL, NULL, NULL));
}

// A late read counts all expirations. timerfd_create(2)
static void probe_timerfd_interval(void) {
    const int fd = MUST(timerfd_create(CLOCK_MONOTONIC, 0)), epoll = MUST(epoll_create1(0));
    MUST(watch(epoll, fd, EPOLLIN | EPOLLET, 0));
    const struct itimerspec often = {.it_value.tv_nsec = 1, .it_interval.tv_nsec = 10000000};
    MUST(timerfd_settime(fd, 0, &often, NULL));
    sleep_ms(100);
    uint64_t count;
    MUST(read(fd, &count, sizeof count));
    say_whether("ten or more", count >= 10);
    struct epoll_event event;
    say_result("the next one", epoll_wait(epoll, &event, 1, TIMEOUT_MS));
}

// A timer that starts in the past has expired once for each interval since then, and keeps its phase. timerfd_create(2)
static void probe_timerfd_past(void) {
    const int fd = MUST(timerfd_create(CLOCK_REALTIME, 0));
    struct itimerspec setting = {.it_interval.tv_sec = 100};
    MUST(clock_gettime(CLOCK_REALTIME, &setting.it_value));
    setting.it_value.tv_sec -= 250;
    MUST(timerfd_settime(fd, TFD_TIMER_ABSTIME, &setting, NULL));
    uint64_t count;
    MUST(read(fd, &count, sizeof count));
    say("%ld expirations", (long)count);
    MUST(timerfd_gettime(fd, &setting));
    say_whether("the next one is at most 50 s away", setting.it_value.tv_sec <= 50);
}

// A terminal edits and echoes lines, unless it is raw. pty(7), termios(3)
static void probe_terminal(void) {
    const int master = MUST(posix_openpt(O_RDWR | O_NOCTTY));
    say_status("while locked", open(ptsname(master), O_RDWR | O_NOCTTY));
    MUST(unlockpt(master));
    const int slave = MUST(open(ptsname(master), O_RDWR | O_NOCTTY));
    const char *name = ttyname(slave);
    say_whether("ttyname is ptsname", name != NULL && strcmp(name, ptsname(master)) == 0);
    put(master, "ab\177c\r\4");
    say_bytes("line", slave);
    say_bytes("end of file", slave);
    say_bytes("echo", master);
    struct termios settings;
    MUST(tcgetattr(slave, &settings));
    say("flags: %o %o %o %o", settings.c_iflag, settings.c_oflag, settings.c_cflag, settings.c_lflag);
    cfmakeraw(&settings);
    MUST(tcsetattr(slave, TCSANOW, &settings));
    put(master, "\r\3");
    say_bytes("raw", slave);
    MUST(close(slave));
    say_result("without a slave", take(master));
}

static int reopen(int fd) {
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    return open(path, O_RDWR | O_NOCTTY);
}

// A slave can be opened again through its descriptor, as by `> /dev/stdout`. For a master, that makes a new terminal. proc(5)
static void probe_terminal_reopened(void) {
    const int master = MUST(posix_openpt(O_RDWR | O_NOCTTY));
    MUST(unlockpt(master));
    const int slave = MUST(open(ptsname(master), O_RDWR | O_NOCTTY));
    put(MUST(reopen(slave)), "a");
    say_bytes("through the second slave", master);
    int first, second;
    MUST(ioctl(master, TIOCGPTN, &first));
    MUST(ioctl(MUST(reopen(master)), TIOCGPTN, &second));
    say_whether("the second master has another terminal", first != second);
}

static void say_attachments(int id) {
    struct shmid_ds status;
    say_result("attachments", shmctl(id, IPC_STAT, &status) < 0 ? -1 : (long)status.shm_nattch);
}

// Attachments follow `fork` and the end of a process, and a removed segment lasts until its last one. shmop(2)
static void probe_shared_memory(void) {
    const int id = MUST(shmget(IPC_PRIVATE, 100, 0600));
    char *bytes = (char *)MUST((long)shmat(id, NULL, 0));
    MUST(shmctl(id, IPC_RMID, NULL));
    const pid_t child = start_child();
    if (child == 0) {
        bytes[99] = 7;
        say_attachments(id);
        _exit(0);
    }
    join_child(child);
    say("from the child: %d", bytes[99]);
    say_attachments(id);
    say_result("shmdt", shmdt(bytes));
    say_result("shmdt", shmdt(bytes));
    say_attachments(id);
}

// The bytes of a socket can be moved into a pipe, as a proxy in Go does. splice(2)
static void probe_splice_from_socket(void) {
    int sockets[2], pipe_ends[2];
    MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, sockets));
    MUST(pipe2(pipe_ends, O_NONBLOCK));
    put(sockets[0], "hello");
    say_result("splice", splice(sockets[1], NULL, pipe_ends[1], NULL, 100, 0));
    say_result("read", take(pipe_ends[0]));
}

const struct probe descriptor_probes[] = {
    SOLO(splice_from_socket),
    SOLO(duplicates),
    SOLO(pipe_capacity),
    SOLO(fifo_hang_up),
    SOLO(splice),
    SOLO(epoll_order),
    SOLO(epoll_close),
    SOLO(epoll_nested),
    SOLO(poll_closed),
    SOLO(timerfd_interval),
    SOLO(timerfd_past),
    SOLO(terminal),
    SOLO(terminal_reopened),
    SOLO(shared_memory),
    {0},
};
