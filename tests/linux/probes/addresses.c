// Addresses and ports: who may bind them, and who is reached there.
#include "probe.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <netdb.h>

static struct sockaddr_in listen_at_free_port(int fd) {
    const struct sockaddr_in address = bind_free_port(fd);
    MUST(listen(fd, 8));
    return address;
}

static struct sockaddr_in with_ip(struct sockaddr_in address, const char *ip) {
    inet_pton(AF_INET, ip, &address.sin_addr);
    return address;
}

static int connect_to(struct sockaddr_in address) {
    const int fd = tcp_socket();
    MUST(connect(fd, ADDRESS(address)));
    return fd;
}

// An address has one listener. bind(2)
static void probe_port_in_use(void) {
    const struct sockaddr_in address = listen_at_free_port(tcp_socket());
    say_status("bind", bind(tcp_socket(), ADDRESS(address)));
}

// With SO_REUSEPORT, sockets share an address. socket(7)
static void probe_reuseport(void) {
    const int first = tcp_socket(), second = tcp_socket();
    set_option(first, SOL_SOCKET, SO_REUSEPORT, 1);
    set_option(second, SOL_SOCKET, SO_REUSEPORT, 1);
    const struct sockaddr_in address = listen_at_free_port(first);
    say_status("bind", bind(second, ADDRESS(address)));
}

// The same port is free at another address. ip(7)
static void probe_two_addresses(void) {
    const struct sockaddr_in other = with_ip(listen_at_free_port(tcp_socket()), "127.0.0.2");
    say_status("bind", bind(tcp_socket(), ADDRESS(other)));
}

// A listener is reached only at its own address. ip(7)
static void probe_loopback_isolation(void) {
    const struct sockaddr_in other = with_ip(listen_at_free_port(tcp_socket()), "127.0.0.2");
    say_status("connect", connect(tcp_socket(), ADDRESS(other)));
}

// An address of another machine cannot be bound. This one is reserved for documentation. ip(7)
static void probe_bind_foreign(void) {
    const struct sockaddr_in foreign = with_ip(server_address(0), "203.0.113.77");
    say_status("bind", bind(tcp_socket(), ADDRESS(foreign)));
}

// The side that closes first keeps its port for a while, unless it has SO_REUSEADDR. ip(7)
static void probe_time_wait(void) {
    const int listener = tcp_socket();
    const struct sockaddr_in address = listen_at_free_port(listener);
    const int client = connect_to(address);
    MUST(close(MUST(accept(listener, NULL, NULL))));
    drain(client);
    MUST(close(client));
    MUST(close(listener));
    let_others_block();
    say_status("bind", bind(tcp_socket(), ADDRESS(address)));
}

// Closes the parent's copy of a listener. Many other sockets come and go, so that a table of them would be cleaned up.
static void leave_to_child(int listener) {
    MUST(close(listener));
    for (int index = 0; index < 40; index++) MUST(close(tcp_socket()));
}

// A child accepts on a listener that its parent has closed. fork(2)
static void probe_prefork(void) {
    const int listener = tcp_socket();
    const struct sockaddr_in address = listen_at_free_port(listener);
    if (start_child() == 0) {
        put(MUST(accept(listener, NULL, NULL)), "abc");
        _exit(0);
    }
    leave_to_child(listener);
    say_result("read", take(connect_to(address)));
}

// Such a child learns the address of its client. accept(2)
static void probe_prefork_name(void) {
    const int listener = tcp_socket();
    const struct sockaddr_in address = listen_at_free_port(listener);
    const pid_t child = start_child();
    if (child == 0) {
        struct sockaddr_storage client;
        socklen_t size = sizeof client;
        let_others_block();
        MUST(accept(listener, (struct sockaddr *)&client, &size));
        say("family: %d", client.ss_family);
        _exit(0);
    }
    leave_to_child(listener);
    connect_to(address);
    join_child(child);
}

// The name localhost has an address. getaddrinfo(3)
static void probe_getaddrinfo(void) {
    const struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found;
    say("getaddrinfo: %d", getaddrinfo("localhost", "80", &hints, &found));
}

// A program can list its network interfaces. getifaddrs(3), netlink(7)
static void probe_getifaddrs(void) {
    struct ifaddrs *interfaces;
    say_status("getifaddrs", getifaddrs(&interfaces));
}

const struct probe address_probes[] = {
    SOLO(port_in_use),
    SOLO(reuseport),
    SOLO(two_addresses),
    SOLO(loopback_isolation),
    SOLO(bind_foreign),
    SOLO(time_wait),
    SOLO(prefork),
    SOLO(prefork_name),
    SOLO(getaddrinfo),
    SOLO(getifaddrs),
    {0},
};
