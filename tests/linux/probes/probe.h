// A probe shows one behaviour of Linux, and says what it saw. It expects nothing: the test runs it natively and under elara,
// and compares the lines. To add one, write a function `probe_NAME`, and a row in the table at the end of its file.
//
// On Linux, a probe must say the same however busy the machine is. So it waits for events and not for a time, it uses no fixed
// port, and it makes files only in its working directory, which is empty at first. Its descriptors close when it ends.
#pragma once

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

struct probe {
    const char *name;
    void (*run)(void);
    bool is_pair;
};

// A row for a probe that runs once.
#define SOLO(name) {#name, probe_##name, false}
// A row for a probe that runs twice at the same time, as a server and as a client: in two processes, or on two nodes.
#define PAIR(name) {#name, probe_##name, true}

// Each table ends with an empty row.
extern const struct probe tcp_probes[], address_probes[], udp_unix_probes[], polling_probes[], signal_probes[], process_probes[],
    file_probes[], path_probes[], descriptor_probes[], identity_time_probes[], thread_probes[],
    socket_state_probes[], aio_rights_probes[];

// Makes random calls: see fuzzer.c.
void fuzz(bool is_wild, long first_seed, long seeds);

// ---- Reports. Two processes speak only in an order that the probe enforces.

void say(const char *format, ...) __attribute__((format(printf, 1, 2)));
// Says the number that a call returned, or the name of its error.
void say_result(const char *call, long result);
// Says "ok", or the name of the error. For results that may differ, such as descriptors.
void say_status(const char *call, long result);
void say_whether(const char *claim, bool holds);
// Ends the probe. Returning from its function does the same.
_Noreturn void finish(void);

// A call that only prepares the probe. Returns its result. If that is negative, the probe stops and names the call.
#define MUST(call) must(#call, (call))
long must(const char *call, long result);

// ---- Time, in milliseconds.

// Even a very busy machine does at once what takes less than this.
enum { TIMEOUT_MS = 10000 };

long now_ms(void);
void sleep_ms(long duration_ms);
// Says whether a wait that began at `start_ms` was early, on time or late.
void say_timing(long start_ms, long duration_ms);
// Gives the other threads the time to block. On Linux, the probe must say the same if they have not.
void let_others_block(void);

// ---- Processes, threads and descriptors.

// Forks. Returns 0 in the child, which must end with `_exit`.
pid_t start_child(void);
// Waits for the end of a child, and returns its status.
int join_child(pid_t child);
pthread_t start_thread(void *(*run)(void *), void *argument);
// Writes a short text.
void put(int fd, const char *text);
// Reads at most 64 KiB and drops them. Returns the result of `read`.
long take(int fd);
// Reads until the end or an error. Returns the number of bytes.
long drain(int fd);
// Waits patiently for one of these events of `poll`. Returns all that occurred.
int await(int fd, short events);

// More data than a pipe or a socket holds.
extern char zeros[4 << 20];

// ---- The network.

// Which side of a pair this is. Only the client speaks.
extern bool is_server;
// The sides wait for each other with these, through a connection of their own.
void send_number(long number);
long receive_number(void);

// The last two arguments of `bind`, `connect` and `sendto`.
#define ADDRESS(address) (const struct sockaddr *)&(address), sizeof(address)

// The address of the server's machine with this port. For a probe that is no pair, it is 127.0.0.1.
struct sockaddr_in server_address(long port);
// Binds a socket to a free port of the server's machine. Returns the address.
struct sockaddr_in bind_free_port(int fd);
int tcp_socket(void);
// Both sides of a pair call this. Returns their ends of a new connection.
int tcp_connection(void);
// Sets a socket option, and reads one, whose value is an `int`.
void set_option(int fd, int level, int option, int value);
int get_option(int fd, int level, int option);
// Sets `SO_RCVTIMEO` or `SO_SNDTIMEO`.
void set_timeout(int fd, int option, long duration_ms);
