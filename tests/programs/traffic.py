"""Makes traffic of all kinds for a capture. The first argument names the function to run."""

import socket
import sys
import time

BODY = bytes(range(250)) * 800


def serve():
    listener = socket.create_server(("", 80))
    while True:
        with listener.accept()[0] as peer:
            while request := peer.recv(999):
                body = BODY if b"/big" in request else b"hello"
                peer.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


def get(peer, path):
    peer.sendall(b"GET %s HTTP/1.1\r\n\r\n" % path.encode())
    response = b""
    while not response.endswith((BODY, b"hello")):
        response += peer.recv(1 << 20) or sys.exit("it has closed")


def connect():
    return socket.create_connection(("app1", 80), source_address=("", 40000))


def calm():
    with connect() as peer:
        get(peer, "/big")
        get(peer, "/small")
    for family, host in (socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::1"):
        with socket.create_server((host, 80), family=family) as listener:
            with socket.create_connection((host, 80)) as peer, listener.accept()[0] as other:
                peer.sendall(b"GET /local HTTP/1.1\r\n\r\n")
                other.recv(99)
        socket.socket(family, socket.SOCK_DGRAM).sendto(bytes(65507), (host, 9))
    socket.socket(type=socket.SOCK_DGRAM).sendto(b"nobody", ("app1", 9))
    socket.getaddrinfo("app1.example.org", 80, socket.AF_INET)


def faulty():
    """The server is cut off from 0.5 s to 1.5 s, and down from 4.5 s to 5.5 s."""
    with connect() as peer:
        peer.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 1)
        time.sleep(1)
        start = time.monotonic()
        get(peer, "/cut")
        time.sleep(start + 3.7 - time.monotonic())
    assert socket.socket().connect_ex(("app1", 80))
    time.sleep(2)
    with connect() as peer:
        get(peer, "/again")


globals()[sys.argv[1]]()
time.sleep(1)
