// Moves data through descriptors 50 and 51 with each call that has buffers.
#define _GNU_SOURCE
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

int main(void) {
    char a[3], b[9], c[9];
    struct iovec out[] = {{"one\r\n", 5}, {"\"2\"", 3}}, in[] = {{a, 3}, {b, 9}, {c, 9}};
    struct mmsghdr sent[] = {{{.msg_iov = out, .msg_iovlen = 2}}, {{.msg_iov = out, .msg_iovlen = 1}}};
    struct mmsghdr got[3] = {{{.msg_iov = in, .msg_iovlen = 2}}, {{.msg_iov = in + 2, .msg_iovlen = 1}}};
    int pair[2];
    socketpair(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0, pair);
    dup2(pair[0], 50), dup2(pair[1], 51);
    write(50, "plain", 5), read(51, b, 9), read(51, b, 9);
    send(50, "too long", 8, 0), recv(51, a, 3, MSG_TRUNC);
    writev(50, out, 2), readv(51, in, 3), writev(50, (void *)8, 1);
    sendmsg(50, &sent[0].msg_hdr, 0), recvmsg(51, &got[0].msg_hdr, 0);
    sendmmsg(50, sent, 2, 0), recvmmsg(51, got, 3, 0, 0);
    dup2(open("data", O_RDWR | O_CREAT | O_TRUNC, 0600), 50);
    pwrite(50, "file", 4, 0), pread(50, b, 9, 1), pread(50, b, 9, 4);
    pwritev(50, out, 2, 0), preadv(50, in, 2, 1);
    pwritev2(50, out, 1, 8, 0), preadv2(50, in, 3, 0, 0);
}
