"""Requests in the wire protocol of dqlite."""
import socket, struct

LEADER, OPEN, EXECUTE, QUERY, ADD, ASSIGN = 0, 3, 8, 9, 12, 13

def call(link, kind, *fields):
    body = b"".join(struct.pack("<Q", it) if isinstance(it, int) else it.encode() + bytes(8 - len(it) % 8) for it in fields)
    link.write(struct.pack("<II", len(body) // 8, kind) + body)
    link.flush()
    words, kind = struct.unpack("<IB3x", link.read(8))
    (answer,) = struct.unpack(f"8x{words * 8 - 8}s", link.read(words * 8))
    if kind == 0:
        raise OSError(answer.rstrip(b"\0").decode())
    return answer

def connect(host, timeout=1):
    link = socket.create_connection((host, 9000), timeout).makefile("rwb")
    link.write(struct.pack("<Q", 1))
    return link

def leader(link):
    return call(link, LEADER, 0).rstrip(b"\0").decode().partition(":")[0]
