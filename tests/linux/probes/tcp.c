// TCP connections: how they begin, carry data and end.
#include "probe.h"

#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/sendfile.h>
#include <sys/uio.h>

// The server listens at a new port. Returns its address on both sides.
static struct sockaddr_in open_port(void) {
    if (!is_server) return server_address(receive_number());
    const int listener = tcp_socket();
    const struct sockaddr_in address = bind_free_port(listener);
    MUST(listen(listener, 8));
    send_number(ntohs(address.sin_port));
    return address;
}

// The server holds a new port, so that no other program gets it, but does not listen. Returns its address on both sides.
static struct sockaddr_in closed_port(void) {
    if (!is_server) return server_address(receive_number());
    const struct sockaddr_in address = bind_free_port(tcp_socket());
    send_number(ntohs(address.sin_port));
    return address;
}

static int non_blocking_socket(void) {
    return MUST(socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0));
}

static void serve_echo(int fd) {
    char bytes[64];
    for (long count; (count = MUST(read(fd, bytes, sizeof bytes))) > 0;) MUST(write(fd, bytes, count));
    MUST(close(fd));
}

// Reads late, so that the client's buffer is full, and tells it how many bytes came.
static void serve_count(int fd) {
    sleep_ms(300);
    send_number(drain(fd));
}

static void close_and_say_count(int fd) {
    MUST(close(fd));
    say("the server got: %ld", receive_number());
}

// Bytes go there and back. tcp(7)
static void probe_tcp_echo(void) {
    const int fd = tcp_connection();
    if (is_server) {
        serve_echo(fd);
        return;
    }
    put(fd, "abc");
    say_result("read", take(fd));
}

// A non-blocking socket becomes writable when it has connected. connect(2)
static void probe_tcp_nb_connect(void) {
    const struct sockaddr_in address = open_port();
    if (is_server) return;
    const int fd = non_blocking_socket();
    say_whether("started", connect(fd, ADDRESS(address)) == 0 || errno == EINPROGRESS);
    say("events: %#x", await(fd, POLLOUT));
    say("SO_ERROR: %d", get_option(fd, SOL_SOCKET, SO_ERROR));
}

// A non-blocking socket learns of a refusal, at once or through SO_ERROR. connect(2)
static void probe_tcp_nb_refused(void) {
    const struct sockaddr_in address = closed_port();
    if (is_server) return;
    const int fd = non_blocking_socket();
    const int result = connect(fd, ADDRESS(address));
    if (result < 0 && errno == EINPROGRESS) {
        await(fd, POLLOUT);
        errno = get_option(fd, SOL_SOCKET, SO_ERROR);
    }
    say_status("connect", result);
}

// A port at which nobody listens refuses. connect(2)
static void probe_tcp_refused(void) {
    const struct sockaddr_in address = closed_port();
    if (is_server) return;
    say_status("connect", connect(tcp_socket(), ADDRESS(address)));
}

// A second connect tells whether the first has succeeded; hiredis relies on it. connect(2)
static void probe_tcp_connect_again(void) {
    const struct sockaddr_in address = open_port();
    if (is_server) return;
    const int fd = non_blocking_socket();
    if (connect(fd, ADDRESS(address)) < 0) await(fd, POLLOUT);
    const int result = connect(fd, ADDRESS(address));
    say_status("connected", result < 0 && errno == EISCONN ? 0 : result);
}

// A socket that has stopped writing still reads. shutdown(2)
static void probe_tcp_half_close(void) {
    const int fd = tcp_connection();
    if (is_server) {
        serve_echo(fd);
        return;
    }
    put(fd, "abc");
    MUST(shutdown(fd, SHUT_WR));
    say("read: %ld", drain(fd));
}

// With SO_LINGER and no time to linger, close resets the connection. socket(7)
static void probe_tcp_linger_reset(void) {
    const int fd = tcp_connection();
    if (is_server) {
        const struct linger none = {.l_onoff = 1, .l_linger = 0};
        receive_number();
        MUST(setsockopt(fd, SOL_SOCKET, SO_LINGER, &none, sizeof none));
        MUST(close(fd));
        return;
    }
    send_number(0);
    say_result("read", take(fd));
}

// Closing with unread data resets the connection. tcp(7), RFC 2525 section 2.17
static void probe_tcp_unread_reset(void) {
    const int fd = tcp_connection();
    if (is_server) {
        await(fd, POLLIN);
        MUST(close(fd));
        return;
    }
    put(fd, "abc");
    say_result("read", take(fd));
}

// The first write to a closed peer succeeds and draws a reset; the next one fails. send(2)
static void probe_tcp_write_closed(void) {
    const int fd = tcp_connection();
    if (is_server) {
        MUST(close(fd));
        return;
    }
    await(fd, POLLIN);
    say_result("first send", send(fd, "a", 1, MSG_NOSIGNAL));
    await(fd, POLLHUP);
    say_result("second send", send(fd, "a", 1, MSG_NOSIGNAL));
}

// The peer's close gives POLLRDHUP, but not POLLHUP. poll(2)
static void probe_tcp_rdhup(void) {
    const int fd = tcp_connection();
    if (is_server) {
        MUST(close(fd));
        return;
    }
    say("events: %#x", await(fd, POLLIN | POLLRDHUP));
}

// SO_RCVTIMEO ends a read. socket(7)
static void probe_tcp_rcvtimeo(void) {
    const int fd = tcp_connection();
    if (is_server) return;
    set_timeout(fd, SO_RCVTIMEO, 300);
    const long start_ms = now_ms();
    say_result("read", take(fd));
    say_timing(start_ms, 300);
}

// SO_SNDTIMEO ends a write to a peer that does not read. socket(7)
static void probe_tcp_sndtimeo(void) {
    const int fd = tcp_connection();
    if (is_server) return;
    set_timeout(fd, SO_SNDTIMEO, 100);
    long result = 0;
    while (result >= 0) result = send(fd, zeros, 1 << 16, MSG_NOSIGNAL);
    say_status("send", result);
}

// SO_RCVTIMEO ends an accept too. socket(7), signal(7)
static void probe_tcp_accept_timeout(void) {
    const int listener = tcp_socket();
    bind_free_port(listener);
    MUST(listen(listener, 1));
    set_timeout(listener, SO_RCVTIMEO, 200);
    say_status("accept", accept(listener, NULL, NULL));
}

// Options keep the values that were set. socket(7), tcp(7)
static void probe_tcp_options(void) {
    const int fd = tcp_connection();
    if (is_server) return;
    set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, 7);
    say("SO_KEEPALIVE: %d", get_option(fd, SOL_SOCKET, SO_KEEPALIVE));
    say("TCP_NODELAY: %d", get_option(fd, IPPROTO_TCP, TCP_NODELAY));
    say("TCP_KEEPIDLE: %d", get_option(fd, IPPROTO_TCP, TCP_KEEPIDLE));
}

// MSG_PEEK leaves the bytes in the socket, and FIONREAD counts them. recv(2), tcp(7)
static void probe_tcp_peek(void) {
    const int fd = tcp_connection();
    if (is_server) {
        put(fd, "abc");
        return;
    }
    char bytes[8];
    int unread = -1;
    say_result("peek", recv(fd, bytes, sizeof bytes, MSG_PEEK));
    MUST(ioctl(fd, FIONREAD, &unread));
    say("FIONREAD: %d", unread);
    say_result("recv", recv(fd, bytes, sizeof bytes, 0));
}

// MSG_DONTWAIT makes one call non-blocking. recv(2)
static void probe_tcp_dontwait(void) {
    const int fd = tcp_connection();
    if (is_server) return;
    char byte;
    const long start_ms = now_ms();
    say_result("recv", recv(fd, &byte, 1, MSG_DONTWAIT));
    say_timing(start_ms, 0);
}

// MSG_WAITALL waits until the buffer is full. recv(2)
static void probe_tcp_waitall(void) {
    const int fd = tcp_connection();
    if (is_server) {
        put(fd, "abc");
        let_others_block();
        put(fd, "def");
        return;
    }
    char bytes[6];
    say_result("recv", recv(fd, bytes, sizeof bytes, MSG_WAITALL));
}

// A blocking write returns only when it has written everything. send(2)
static void probe_tcp_big_write(void) {
    const int fd = tcp_connection();
    if (is_server) {
        serve_count(fd);
        return;
    }
    say_whether("wrote all", write(fd, zeros, sizeof zeros) == sizeof zeros);
    close_and_say_count(fd);
}

// One call writes several buffers. writev(2)
static void probe_tcp_writev(void) {
    const int fd = tcp_connection();
    if (is_server) {
        serve_count(fd);
        return;
    }
    const struct iovec parts[] = {{.iov_base = "ab", .iov_len = 2}, {.iov_base = "cde", .iov_len = 3}};
    say_result("writev", writev(fd, parts, 2));
    close_and_say_count(fd);
}

// A file of 1 MiB goes to a socket without a copy in the program. sendfile(2)
static void probe_tcp_sendfile(void) {
    const int fd = tcp_connection();
    if (is_server) {
        serve_count(fd);
        return;
    }
    const int file = MUST(open("file", O_RDWR | O_CREAT, 0600));
    const off_t size = MUST(write(file, zeros, 1 << 20));
    off_t offset = 0;
    while (offset < size && MUST(sendfile(fd, file, &offset, size - offset)) > 0) continue;
    say("sent: %ld", (long)offset);
    close_and_say_count(fd);
}

// A listener that does not accept takes one connection more than its backlog. listen(2)
static void probe_tcp_backlog(void) {
    const int backlog = 1, listener = tcp_socket();
    const struct sockaddr_in address = bind_free_port(listener);
    MUST(listen(listener, backlog));
    for (int index = 0; index < 6; index++) {
        struct pollfd client = {.fd = non_blocking_socket(), .events = POLLOUT};
        if (connect(client.fd, ADDRESS(address)) < 0) MUST(poll(&client, 1, index <= backlog ? TIMEOUT_MS : 50));
        else client.revents = POLLOUT;
        say_whether("connected", client.revents != 0);
        // The listener's end of the handshake comes after the client's.
        let_others_block();
    }
}

// The server sees the address that the client has. accept(2), getsockname(2)
static void probe_tcp_names(void) {
    struct sockaddr_in own, seen;
    socklen_t size = sizeof own;
    const int fd = tcp_socket();
    if (is_server) {
        own = bind_free_port(fd);
        MUST(listen(fd, 1));
        send_number(ntohs(own.sin_port));
        MUST(accept(fd, (struct sockaddr *)&seen, &size));
        send_number((long)seen.sin_addr.s_addr << 16 | seen.sin_port);
        return;
    }
    const struct sockaddr_in server = server_address(receive_number());
    MUST(connect(fd, ADDRESS(server)));
    MUST(getsockname(fd, (struct sockaddr *)&own, &size));
    say_whether("the same address", receive_number() == ((long)own.sin_addr.s_addr << 16 | own.sin_port));
}

static void *shut_down_soon(void *fd) {
    let_others_block();
    MUST(shutdown(*(int *)fd, SHUT_RDWR));
    return NULL;
}

// Another thread ends a read with shutdown. shutdown(2)
static void probe_tcp_shutdown_wakes_read(void) {
    int fd = tcp_connection();
    if (is_server) return;
    const long start_ms = now_ms();
    const pthread_t thread = start_thread(shut_down_soon, &fd);
    say_result("read", take(fd));
    say_timing(start_ms, 100);
    pthread_join(thread, NULL);
}

// Another thread ends an accept with shutdown. accept(2)
static void probe_shutdown_wakes_accept(void) {
    int listener = tcp_socket();
    bind_free_port(listener);
    MUST(listen(listener, 1));
    const pthread_t thread = start_thread(shut_down_soon, &listener);
    say_status("accept", accept(listener, NULL, NULL));
    pthread_join(thread, NULL);
}

const struct probe tcp_probes[] = {
    PAIR(tcp_echo),
    PAIR(tcp_nb_connect),
    PAIR(tcp_nb_refused),
    PAIR(tcp_refused),
    PAIR(tcp_connect_again),
    PAIR(tcp_half_close),
    PAIR(tcp_linger_reset),
    PAIR(tcp_unread_reset),
    PAIR(tcp_write_closed),
    PAIR(tcp_rdhup),
    PAIR(tcp_rcvtimeo),
    PAIR(tcp_sndtimeo),
    SOLO(tcp_accept_timeout),
    PAIR(tcp_options),
    PAIR(tcp_peek),
    PAIR(tcp_dontwait),
    PAIR(tcp_waitall),
    PAIR(tcp_big_write),
    PAIR(tcp_writev),
    PAIR(tcp_sendfile),
    SOLO(tcp_backlog),
    PAIR(tcp_names),
    PAIR(tcp_shutdown_wakes_read),
    SOLO(shutdown_wakes_accept),
    {0},
};
