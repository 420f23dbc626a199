// The answers of sockets in each of their states, and the ancillary data of their messages.
#include "probe.h"

#include <arpa/inet.h>
#include <net/if.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/un.h>

static void say_events(const char *state, int fd) {
    struct pollfd entry = {.fd = fd, .events = POLLIN | POLLOUT | POLLRDHUP};
    MUST(poll(&entry, 1, 0));
    say("%s: events %#x", state, entry.revents);
}

// Says what the calls that do not wait answer.
static void say_state(const char *state, int fd) {
    struct sockaddr_storage peer;
    socklen_t size = sizeof peer;
    char bytes[8];
    say_events(state, fd);
    say_status("getpeername", getpeername(fd, (struct sockaddr *)&peer, &size));
    say_result("recv", recv(fd, bytes, sizeof bytes, MSG_DONTWAIT));
    say_result("recv", recv(fd, bytes, sizeof bytes, MSG_DONTWAIT));
    say_result("send", send(fd, "a", 1, MSG_DONTWAIT | MSG_NOSIGNAL));
}

static void tcp_pair(int ends[2]) {
    const int listener = tcp_socket();
    const struct sockaddr_in address = bind_free_port(listener);
    MUST(listen(listener, 1));
    ends[0] = tcp_socket();
    MUST(connect(ends[0], ADDRESS(address)));
    ends[1] = MUST(accept(listener, NULL, NULL));
}

// A socket without a connection. socket(7), poll(2)
static void probe_unconnected_sockets(void) {
    const int kinds[][2] = {
        {AF_INET, SOCK_STREAM}, {AF_INET6, SOCK_DGRAM}, {AF_UNIX, SOCK_STREAM}, {AF_UNIX, SOCK_DGRAM}, {AF_UNIX, SOCK_SEQPACKET},
    };
    for (size_t index = 0; index < sizeof kinds / sizeof *kinds; index++) {
        const int fd = MUST(socket(kinds[index][0], kinds[index][1], 0));
        say_state("new", fd);
        say_status("accept", accept(fd, NULL, NULL));
        say_status("shutdown", shutdown(fd, SHUT_RDWR));
    }
}

// The data that came before a reset can be read, and the error comes once. tcp(7)
static void probe_tcp_after_reset(void) {
    int ends[2];
    tcp_pair(ends);
    put(ends[0], "unread");
    put(ends[1], "abc");
    await(ends[1], POLLIN);
    MUST(close(ends[1]));
    await(ends[0], POLLHUP);
    say_state("reset", ends[0]);
    say_status("shutdown", shutdown(ends[0], SHUT_WR));
}

// Each direction ends by itself. shutdown(2)
static void probe_tcp_directions(void) {
    int ends[2];
    tcp_pair(ends);
    MUST(shutdown(ends[0], SHUT_WR));
    await(ends[1], POLLRDHUP);
    say_state("not writing", ends[0]);
    say_state("its peer", ends[1]);
    MUST(shutdown(ends[1], SHUT_WR));
    await(ends[0], POLLHUP);
    say_state("both have ended", ends[0]);
}

// A socket that was refused can connect again. connect(2)
static void probe_tcp_retry(void) {
    const int listener = tcp_socket(), client = tcp_socket();
    const struct sockaddr_in address = bind_free_port(listener);
    say_status("connect", connect(client, ADDRESS(address)));
    MUST(listen(listener, 1));
    say_status("connect", connect(client, ADDRESS(address)));
    say_status("connect", connect(client, ADDRESS(address)));
    await(listener, POLLIN);
    say_state("listening", listener);
    MUST(close(listener));
    say_result("read", take(client));
}

// An IPv6 listener takes IPv4 connections, unless it has IPV6_V6ONLY. ipv6(7)
static void probe_dual_stack(void) {
    for (int is_only = 0; is_only <= 1; is_only++) {
        const int listener = MUST(socket(AF_INET6, SOCK_STREAM, 0)), holder = tcp_socket();
        // The IPv4 socket keeps other programs from the port.
        set_option(holder, SOL_SOCKET, SO_REUSEADDR, 1);
        const struct sockaddr_in ipv4 = bind_free_port(holder);
        struct sockaddr_in6 address = {.sin6_family = AF_INET6, .sin6_port = ipv4.sin_port};
        socklen_t size = sizeof address;
        char text[INET6_ADDRSTRLEN];
        set_option(listener, SOL_SOCKET, SO_REUSEADDR, 1);
        set_option(listener, IPPROTO_IPV6, IPV6_V6ONLY, is_only);
        MUST(bind(listener, ADDRESS(address)));
        MUST(listen(listener, 1));
        say_status("connect", connect(tcp_socket(), ADDRESS(ipv4)));
        if (is_only) return;
        MUST(accept(listener, (struct sockaddr *)&address, &size));
        say("from %s", inet_ntop(AF_INET6, &address.sin6_addr, text, sizeof text));
    }
}

// New data is an edge, and reading or writing a little is none. epoll(7)
static void probe_tcp_edges(void) {
    int ends[2];
    tcp_pair(ends);
    const int epoll = MUST(epoll_create1(0));
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLET};
    MUST(epoll_ctl(epoll, EPOLL_CTL_ADD, ends[0], &event));
    say_result("at first", epoll_wait(epoll, &event, 1, 0));
    for (int round = 0; round < 2; round++) {
        char byte;
        put(ends[1], "abc");
        say_result("after data", epoll_wait(epoll, &event, 1, TIMEOUT_MS));
        MUST(read(ends[0], &byte, 1));
        put(ends[0], "abc");
        say_result("after its own calls", epoll_wait(epoll, &event, 1, 50));
    }
}

// Options have defaults and ranges. socket(7), tcp(7)
static void probe_option_values(void) {
    const int fd = tcp_socket(), zero = 0;
    set_option(fd, SOL_SOCKET, SO_SNDBUF, 10000);
    set_option(fd, SOL_SOCKET, SO_RCVBUF, 1);
    set_option(fd, SOL_SOCKET, SO_REUSEADDR, 7);
    const int names[] = {SO_SNDBUF, SO_RCVBUF, SO_REUSEADDR, SO_TYPE, SO_DOMAIN, SO_PROTOCOL, SO_ACCEPTCONN, SO_RCVLOWAT};
    for (size_t index = 0; index < sizeof names / sizeof *names; index++) say("%d", get_option(fd, SOL_SOCKET, names[index]));
    say_status("no probes", setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &zero, sizeof zero));
    say_status("too short", setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &zero, 1));
    say_status("unknown", setsockopt(fd, SOL_SOCKET, 9999, &zero, sizeof zero));
    say_status("of IPv6", setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &zero, sizeof zero));
    say_status("of TCP", setsockopt(MUST(socket(AF_UNIX, SOCK_STREAM, 0)), IPPROTO_TCP, TCP_NODELAY, &zero, sizeof zero));
}

// The peer of a Unix socket closes without reading. unix(7)
static void probe_unix_peer_closes(void) {
    const int styles[] = {SOCK_STREAM, SOCK_DGRAM, SOCK_SEQPACKET};
    for (size_t index = 0; index < sizeof styles / sizeof *styles; index++) {
        int ends[2];
        MUST(socketpair(AF_UNIX, styles[index], 0, ends));
        put(ends[0], "unread");
        put(ends[1], "more than eight bytes");
        MUST(close(ends[1]));
        say_state("alone", ends[0]);
    }
}

// A Unix socket knows the process at its other end, and can have a name chosen. unix(7)
static void probe_unix_credentials(void) {
    const int listener = MUST(socket(AF_UNIX, SOCK_SEQPACKET, 0)), client = MUST(socket(AF_UNIX, SOCK_SEQPACKET, 0));
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct ucred peer;
    socklen_t size = sizeof address, peer_size = sizeof peer;
    MUST(bind(listener, (struct sockaddr *)&address, sizeof address.sun_family));
    MUST(getsockname(listener, (struct sockaddr *)&address, &size));
    say("length of the address: %d", size);
    say_status("too early", connect(client, (struct sockaddr *)&address, size));
    MUST(listen(listener, 1));
    MUST(connect(client, (struct sockaddr *)&address, size));
    MUST(getsockopt(MUST(accept(listener, NULL, NULL)), SOL_SOCKET, SO_PEERCRED, &peer, &peer_size));
    say_whether("this process", peer.pid == getpid() && peer.uid == getuid() && peer.gid == getgid());
}

// One call receives the datagrams that are there, and cuts those that are too long. recvmmsg(2)
static void probe_recvmmsg(void) {
    int ends[2];
    char bytes[4];
    struct iovec part = {.iov_base = bytes, .iov_len = sizeof bytes};
    const struct mmsghdr empty = {.msg_hdr = {.msg_iov = &part, .msg_iovlen = 1}};
    struct mmsghdr messages[] = {empty, empty, empty};
    MUST(socketpair(AF_UNIX, SOCK_DGRAM, 0, ends));
    put(ends[0], "ab");
    put(ends[0], "abcdef");
    say_result("recvmmsg", recvmmsg(ends[1], messages, 3, MSG_WAITFORONE, NULL));
    for (int index = 0; index < 2; index++) {
        say("%u bytes, flags %#x", messages[index].msg_len, messages[index].msg_hdr.msg_flags);
    }
}

// The loopback interface has a name, an index and flags. netdevice(7)
static void probe_loopback_interface(void) {
    struct ifreq request = {.ifr_name = "lo"};
    char name[IF_NAMESIZE];
    MUST(ioctl(tcp_socket(), SIOCGIFFLAGS, &request));
    say("flags: %#x", request.ifr_flags);
    say("name: %s", if_indextoname(if_nametoindex("lo"), name));
    say("unknown: %u", if_nametoindex("nothing"));
}

const struct probe socket_state_probes[] = {
    SOLO(unconnected_sockets),
    SOLO(tcp_after_reset),
    SOLO(tcp_directions),
    SOLO(tcp_retry),
    SOLO(dual_stack),
    SOLO(tcp_edges),
    SOLO(option_values),
    SOLO(unix_peer_closes),
    SOLO(unix_credentials),
    SOLO(recvmmsg),
    SOLO(loopback_interface),
    {0},
};
