"""A writer is killed while its reader hears nothing. Its machine must still deliver all data.

`writer` and `reader HOST` are the two sides. `linux` runs both on loopback, where a socket filter
takes the place of the partition. The reader exits with 0 if it gets all bytes and then the end.
"""

import ctypes
import os
import signal
import socket
import struct
import sys
import time

PORT = 7000
CONTENT = b"0123456789" * 1000

# From <asm-generic/socket.h> and <linux/filter.h>.
SO_ATTACH_FILTER = 26
SO_DETACH_FILTER = 27
BPF_RET = 6


def write(listener):
    stream, _ = listener.accept()
    time.sleep(0.3)
    stream.sendall(CONTENT)
    return stream


def read_to_end(stream):
    stream.settimeout(20)
    if stream.makefile("rb").read() != CONTENT:
        sys.exit("some bytes are missing")


def on_linux():
    listener = socket.create_server(("127.0.0.1", 0))
    stream = socket.create_connection(listener.getsockname())
    drop_all = ctypes.create_string_buffer(struct.pack("HBBI", BPF_RET, 0, 0, 0))
    program = struct.pack("HP", 1, ctypes.addressof(drop_all))
    stream.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, program)

    writer = os.fork()
    if writer == 0:
        _open_until_killed = write(listener)
        os.kill(os.getpid(), signal.SIGKILL)
    os.waitpid(writer, 0)

    stream.setblocking(False)
    try:
        stream.recv(1)
        sys.exit("the filter has let a packet through")
    except BlockingIOError:
        stream.setsockopt(socket.SOL_SOCKET, SO_DETACH_FILTER, 0)
    read_to_end(stream)


match sys.argv[1:]:
    case ["linux"]:
        on_linux()
    case ["writer"]:
        _open_until_killed = write(socket.create_server(("", PORT)))
        time.sleep(99)
    case ["reader", host]:
        read_to_end(socket.create_connection((host, PORT)))
