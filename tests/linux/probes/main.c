// Starts a probe, and has the helpers of probe.h.
//
//     probes                 lists the probes
//     probes NAME native     runs one
//     probes NAME one-node   the same as the only node of elara
//     probes NAME two-nodes  runs a pair under elara: n0 is the client, and n1 the server
//     probes tame|wild native|one-node FIRST COUNT   runs the fuzzer with these seeds
#include "probe.h"

#include <arpa/inet.h>
#include <stdarg.h>

static const struct probe *const tables[] = {
    tcp_probes, address_probes, udp_unix_probes, polling_probes, signal_probes, process_probes, file_probes, path_probes,
    descriptor_probes, identity_time_probes, thread_probes, socket_state_probes, aio_rights_probes,
};

// Where n1 waits for the connection of `send_number` and `receive_number`. A simulated node has its ports to itself.
static const char server_node_ip[] = "10.0.0.2";
enum { CONTROL_PORT = 7000 };

char zeros[4 << 20];
bool is_server;
static bool is_simulated;
static struct in_addr server_ip;
static int control = -1;

void say(const char *format, ...) {
    char text[256];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    dprintf(STDERR_FILENO, "%s\n", text);
}

void say_result(const char *call, long result) {
    if (result < 0) say("%s: %s", call, strerrorname_np(errno));
    else say("%s: %ld", call, result);
}

void say_status(const char *call, long result) {
    say("%s: %s", call, result < 0 ? strerrorname_np(errno) : "ok");
}

void say_whether(const char *claim, bool holds) {
    say("%s: %s", claim, holds ? "yes" : "no");
}

// A node does not exit, because elara would start it again.
static _Noreturn void stop(int code) {
    while (is_simulated) sleep(1000);
    _exit(code);
}

void finish(void) {
    say("end");
    stop(EXIT_SUCCESS);
}

long must(const char *call, long result) {
    if (result >= 0) return result;
    say("cannot %s: %s", call, strerrorname_np(errno));
    stop(EXIT_FAILURE);
}

long now_ms(void) {
    struct timespec now;
    MUST(clock_gettime(CLOCK_MONOTONIC, &now));
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

void sleep_ms(long duration_ms) {
    struct timespec rest = {.tv_sec = duration_ms / 1000, .tv_nsec = duration_ms % 1000 * 1000000};
    while (nanosleep(&rest, &rest) < 0 && errno == EINTR) continue;
}

void say_timing(long start_ms, long duration_ms) {
    // Some timeouts of Linux count ticks of up to 10 ms. Load delays only a real machine, so virtual time must be more exact.
    const long early_ms = 20, late_ms = is_simulated ? 200 : TIMEOUT_MS;
    const long excess_ms = now_ms() - start_ms - duration_ms;
    say("%s", excess_ms < -early_ms ? "early" : excess_ms > late_ms ? "late" : "on time");
}

void let_others_block(void) {
    sleep_ms(100);
}

pid_t start_child(void) {
    return MUST(fork());
}

int join_child(pid_t child) {
    int status;
    MUST(waitpid(child, &status, 0));
    return status;
}

pthread_t start_thread(void *(*run)(void *), void *argument) {
    pthread_t thread;
    errno = pthread_create(&thread, NULL, run, argument);
    must("pthread_create", -errno);
    return thread;
}

void put(int fd, const char *text) {
    MUST(write(fd, text, strlen(text)));
}

long take(int fd) {
    char bytes[1 << 16];
    return read(fd, bytes, sizeof bytes);
}

long drain(int fd) {
    long total = 0;
    for (long count = take(fd); count > 0; count = take(fd)) total += count;
    return total;
}

int await(int fd, short events) {
    struct pollfd entry = {.fd = fd, .events = events};
    MUST(poll(&entry, 1, TIMEOUT_MS));
    return entry.revents;
}

void send_number(long number) {
    MUST(write(control, &number, sizeof number));
}

long receive_number(void) {
    long number;
    if (MUST(read(control, &number, sizeof number)) != sizeof number) stop(EXIT_FAILURE);
    return number;
}

struct sockaddr_in server_address(long port) {
    return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = server_ip};
}

struct sockaddr_in bind_free_port(int fd) {
    struct sockaddr_in address = server_address(0);
    socklen_t size = sizeof address;
    MUST(bind(fd, ADDRESS(address)));
    MUST(getsockname(fd, (struct sockaddr *)&address, &size));
    return address;
}

int tcp_socket(void) {
    return MUST(socket(AF_INET, SOCK_STREAM, 0));
}

int tcp_connection(void) {
    const int fd = tcp_socket();
    if (is_server) {
        const struct sockaddr_in address = bind_free_port(fd);
        MUST(listen(fd, 1));
        send_number(ntohs(address.sin_port));
        return MUST(accept(fd, NULL, NULL));
    }
    const struct sockaddr_in address = server_address(receive_number());
    MUST(connect(fd, ADDRESS(address)));
    return fd;
}

void set_option(int fd, int level, int option, int value) {
    MUST(setsockopt(fd, level, option, &value, sizeof value));
}

int get_option(int fd, int level, int option) {
    int value = -1;
    socklen_t size = sizeof value;
    MUST(getsockopt(fd, level, option, &value, &size));
    return value;
}

void set_timeout(int fd, int option, long duration_ms) {
    const struct timeval timeout = {.tv_sec = duration_ms / 1000, .tv_usec = duration_ms % 1000 * 1000};
    MUST(setsockopt(fd, SOL_SOCKET, option, &timeout, sizeof timeout));
}

// Answers Maelstrom's `init`. Returns the number of this node.
static int answer_init(void) {
    char line[1024];
    if (fgets(line, sizeof line, stdin) == NULL) stop(EXIT_FAILURE);
    char client[16] = "";
    const char *source = strstr(line, "\"src\":");
    if (source == NULL || sscanf(source, "\"src\":\"%15[^\"]", client) != 1) stop(EXIT_FAILURE);
    const int node = strstr(line, "\"node_id\":\"n1\"") != NULL;
    printf("{\"src\":\"n%d\",\"dest\":\"%s\",\"body\":{\"type\":\"init_ok\",\"in_reply_to\":1}}\n", node, client);
    fflush(stdout);
    return node;
}

static void pair_processes(void) {
    int ends[2];
    MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, ends));
    is_server = start_child() == 0;
    control = ends[is_server];
    MUST(close(ends[!is_server]));
}

static void pair_nodes(int node) {
    is_server = node == 1;
    inet_pton(AF_INET, server_node_ip, &server_ip);
    const struct sockaddr_in address = server_address(CONTROL_PORT);
    control = tcp_socket();
    if (is_server) {
        MUST(bind(control, ADDRESS(address)));
        MUST(listen(control, 1));
        control = MUST(accept(control, NULL, NULL));
    } else {
        let_others_block();
        MUST(connect(control, ADDRESS(address)));
    }
}

// Returns the number of this node.
static int begin(const char *place) {
    is_simulated = strcmp(place, "native") != 0;
    server_ip.s_addr = htonl(INADDR_LOOPBACK);
    return is_simulated ? answer_init() : 0;
}

static _Noreturn void run(const struct probe *probe, const char *place) {
    const int node = begin(place);
    if (strcmp(place, "two-nodes") == 0) pair_nodes(node);
    else if (probe->is_pair) pair_processes();
    probe->run();
    if (!is_server) finish();
    // The server's sockets stay open until the client has ended.
    drain(control);
    stop(EXIT_SUCCESS);
}

int main(int count, char **arguments) {
    if (count == 5) {
        begin(arguments[2]);
        fuzz(strcmp(arguments[1], "wild") == 0, atol(arguments[3]), atol(arguments[4]));
        finish();
    }
    for (size_t table = 0; table < sizeof tables / sizeof *tables; table++) {
        for (const struct probe *probe = tables[table]; probe->name != NULL; probe++) {
            if (count == 1) say("%s %s", probe->name, probe->is_pair ? "pair" : "solo");
            if (count == 3 && strcmp(arguments[1], probe->name) == 0) run(probe, arguments[2]);
        }
    }
    return count == 1 ? EXIT_SUCCESS : EXIT_FAILURE;
}
