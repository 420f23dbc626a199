"""Echoes by datagrams: each node asks the first one, which it knows by its name. The first node listens with an IPv6 socket."""

import json
import socket
import sys
import threading


def serve():
    listener = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    listener.bind(("::", 9000))
    while True:
        data, sender = listener.recvfrom(2000)
        listener.sendto(data, sender)


def check_listeners():
    """Two listeners can have the same port, one for IPv6 and one for IPv4."""
    ipv6 = socket.create_server(("::", 9001), family=socket.AF_INET6)
    ipv4 = socket.create_server(("0.0.0.0", 9001))
    for listener, address in [(ipv6, "::1"), (ipv4, "127.0.0.1")]:
        with socket.create_connection((address, 9001)) as client:
            _, peer = listener.accept()
            assert peer == client.getsockname() and peer[0] == address, (peer, client.getsockname())


def ask(text):
    """A datagram may be lost, so it is sent until an answer comes."""
    family, kind, _, _, address = socket.getaddrinfo("n0", 9000, type=socket.SOCK_DGRAM)[0]
    with socket.socket(family, kind) as sender:
        sender.settimeout(0.1)
        while True:
            sender.sendto(text.encode(), address)
            try:
                return sender.recv(2000).decode()
            except TimeoutError:
                pass


def reply(question, body):
    body["in_reply_to"] = question["body"]["msg_id"]
    print(json.dumps({"src": question["dest"], "dest": question["src"], "body": body}), flush=True)


def echo(question):
    reply(question, {"type": "echo_ok", "echo": ask(question["body"]["echo"])})


for line in sys.stdin:
    question = json.loads(line)
    if question["body"]["type"] == "init":
        check_listeners()
        if question["dest"] == "n0":
            threading.Thread(target=serve, daemon=True).start()
        reply(question, {"type": "init_ok"})
    else:
        threading.Thread(target=echo, args=[question], daemon=True).start()
