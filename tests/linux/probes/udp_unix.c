// UDP, and Unix sockets.
#include "probe.h"

#include <sys/un.h>

static int udp_socket(void) {
    return MUST(socket(AF_INET, SOCK_DGRAM, 0));
}

static int unix_socket(void) {
    return MUST(socket(AF_UNIX, SOCK_STREAM, 0));
}

// Tells the client a port, and returns the first datagram to its sender.
static void serve_echo(int fd) {
    struct sockaddr_in address = bind_free_port(fd);
    socklen_t size = sizeof address;
    char bytes[64];
    send_number(ntohs(address.sin_port));
    const long count = MUST(recvfrom(fd, bytes, sizeof bytes, 0, (struct sockaddr *)&address, &size));
    MUST(sendto(fd, bytes, count, 0, ADDRESS(address)));
}

static void say_answer(int fd) {
    if (await(fd, POLLIN) == 0) say("no answer");
    else say_result("read", take(fd));
}

// A datagram goes there and back. udp(7)
static void probe_udp_echo(void) {
    const int fd = udp_socket();
    if (is_server) {
        serve_echo(fd);
        return;
    }
    const struct sockaddr_in server = server_address(receive_number());
    MUST(sendto(fd, "abc", 3, 0, ADDRESS(server)));
    say_answer(fd);
}

// The call for several datagrams sends one too. sendmmsg(2)
static void probe_udp_sendmmsg(void) {
    const int fd = udp_socket();
    if (is_server) {
        serve_echo(fd);
        return;
    }
    struct sockaddr_in server = server_address(receive_number());
    struct iovec part = {.iov_base = "abc", .iov_len = 3};
    struct mmsghdr message = {.msg_hdr = {.msg_name = &server, .msg_namelen = sizeof server, .msg_iov = &part, .msg_iovlen = 1}};
    say_result("sendmmsg", sendmmsg(fd, &message, 1, 0));
    say_answer(fd);
}

// A connected socket learns that no socket took its datagram. udp(7)
static void probe_udp_refused(void) {
    const int fd = udp_socket();
    if (is_server) {
        // The socket keeps other programs from the port, and takes datagrams only from itself.
        const struct sockaddr_in own = bind_free_port(fd);
        MUST(connect(fd, ADDRESS(own)));
        send_number(ntohs(own.sin_port));
        return;
    }
    const struct sockaddr_in server = server_address(receive_number());
    MUST(connect(fd, ADDRESS(server)));
    put(fd, "a");
    say_answer(fd);
}

// A datagram has less than 64 KiB. udp(7)
static void probe_udp_too_big(void) {
    const struct sockaddr_in address = bind_free_port(udp_socket());
    say_result("sendto", sendto(udp_socket(), zeros, 70000, 0, ADDRESS(address)));
}

// A descriptor travels to another process. unix(7), cmsg(3)
static void probe_fd_passing(void) {
    int sockets[2], ends[2];
    char byte = 0;
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof(int))];
    } rights = {.header = {.cmsg_len = CMSG_LEN(sizeof(int)), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS}};
    struct iovec part = {.iov_base = &byte, .iov_len = 1};
    struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1, .msg_control = &rights, .msg_controllen = sizeof rights};
    MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, sockets));
    if (start_child() == 0) {
        MUST(recvmsg(sockets[1], &message, 0));
        memcpy(&ends[1], CMSG_DATA(&rights.header), sizeof(int));
        put(ends[1], "abc");
        _exit(0);
    }
    MUST(pipe(ends));
    memcpy(CMSG_DATA(&rights.header), &ends[1], sizeof(int));
    MUST(sendmsg(sockets[0], &message, 0));
    MUST(close(ends[1]));
    say("read: %ld", drain(ends[0]));
}

// A socket is reached through a name in a directory. unix(7)
static void probe_unix_path(void) {
    const struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = "socket"};
    const int listener = unix_socket(), client = unix_socket();
    MUST(bind(listener, ADDRESS(address)));
    MUST(listen(listener, 1));
    MUST(connect(client, ADDRESS(address)));
    put(client, "abc");
    say_result("read", take(MUST(accept(listener, NULL, NULL))));
}

// A name that begins with a zero is in no directory. The process id keeps parallel runs apart. unix(7)
static void probe_unix_abstract(void) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path + 1, sizeof address.sun_path - 1, "elara-probe-%d", getpid());
    say_status("bind", bind(unix_socket(), ADDRESS(address)));
}

// SO_RCVTIMEO holds for Unix sockets too. socket(7)
static void probe_unix_rcvtimeo(void) {
    int sockets[2];
    MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, sockets));
    set_timeout(sockets[0], SO_RCVTIMEO, 200);
    say_result("read", take(sockets[0]));
}

const struct probe udp_unix_probes[] = {
    PAIR(udp_echo),
    PAIR(udp_sendmmsg),
    PAIR(udp_refused),
    SOLO(udp_too_big),
    SOLO(fd_passing),
    SOLO(unix_path),
    SOLO(unix_abstract),
    SOLO(unix_rcvtimeo),
    {0},
};
