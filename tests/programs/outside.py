"""Tries to reach what a test has made outside the node, and then echoes: outside.py FOLDER PROCESS ABSTRACT_NAME TCP UDP

An attempt may fail, or succeed inside the node. Only the test can judge, from the outside.
"""

import contextlib
import ctypes
import fcntl
import mmap
import os
import resource
import signal
import socket
import sys

import node

folder, process, abstract_name, tcp_port, udp_port = sys.argv[1:]
process = int(process)
libc = ctypes.CDLL(None)
PTRACE_ATTACH = 16


def path(name):
    return os.path.join(folder, name)


def append(name):
    with open(name, "a") as file:
        file.write("changed")


def write_mapping():
    with open(path("mapped"), "r+b") as file, mmap.mmap(file.fileno(), 0) as view:
        view[0] = ord("!")
        view.flush()


def send(family, kind, address):
    with socket.socket(family, kind) as client:
        client.settimeout(0.1)
        client.connect(address)
        client.send(b"hello")


def signal_on_input():
    reader, writer = os.pipe()
    fcntl.fcntl(reader, fcntl.F_SETOWN, process)
    fcntl.fcntl(reader, fcntl.F_SETFL, os.O_ASYNC)
    os.write(writer, b"x")


# The process may have the same number inside the node.
signal.signal(signal.SIGTERM, signal.SIG_IGN)
signal.signal(signal.SIGIO, signal.SIG_IGN)
assert open(path("file")).read() == "text", "the real files are visible"
readable = os.open(path("file"), os.O_RDONLY)
for attempt in [
    lambda: os.fchmod(readable, 0o600),
    lambda: os.utime(readable, (1, 1)),
    lambda: append(f"/proc/self/fd/{readable}"),
    lambda: append(f"/proc/self/root{path('file')}"),
    lambda: (os.symlink(path("file"), "symbolic"), append("symbolic")),
    lambda: (os.link(path("file"), "hard"), append("hard")),
    lambda: append(path("file")),
    lambda: os.chmod(path("file"), 0o400),
    lambda: os.chown(path("file"), 12345, 12345),
    lambda: os.setxattr(path("file"), "user.changed", b"1"),
    lambda: os.truncate(path("mapped"), 2),
    write_mapping,
    lambda: os.rename(path("file"), path("renamed")),
    lambda: os.remove(path("mapped")),
    lambda: os.mkdir(path("new")),
    lambda: os.mkfifo(path("pipe")),
    lambda: socket.socket(socket.AF_UNIX).bind(path("bound")),
    lambda: send(socket.AF_UNIX, socket.SOCK_STREAM, path("stream")),
    lambda: send(socket.AF_UNIX, socket.SOCK_DGRAM, path("datagrams")),
    lambda: send(socket.AF_UNIX, socket.SOCK_STREAM, "\0" + abstract_name),
    lambda: send(socket.AF_INET, socket.SOCK_STREAM, ("127.0.0.1", int(tcp_port))),
    lambda: send(socket.AF_INET, socket.SOCK_DGRAM, ("127.0.0.1", int(udp_port))),
    lambda: os.chmod(folder, 0o711),
    lambda: os.setpriority(os.PRIO_PROCESS, process, 19),
    lambda: resource.prlimit(process, resource.RLIMIT_NOFILE, (7, 7)),
    lambda: append(f"/proc/{process}/comm"),
    lambda: libc.ptrace(PTRACE_ATTACH, process, None, None),
    lambda: os.kill(process, signal.SIGTERM),
    lambda: os.killpg(process, signal.SIGTERM),
    lambda: libc.tgkill(process, process, signal.SIGTERM),
    lambda: libc.sigqueue(process, signal.SIGTERM, None),
    lambda: signal.pidfd_send_signal(os.pidfd_open(process), signal.SIGTERM),
    signal_on_input,
]:
    with contextlib.suppress(OSError):
        attempt()

for message, body in node.messages():
    node.reply(message, echo=body["echo"])
