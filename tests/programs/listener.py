"""Echoes. n1 connects to n0 and only reads; it reaches the mark `closed` when the connection is closed."""
import socket
import threading
import time

import node


def serve():
    server = socket.create_server(("", 7000))
    connections = []
    while True:
        connections.append(server.accept())


def listen():
    time.sleep(0.1)
    if socket.create_connection(("n0", 7000)).recv(1) == b"":
        node.send("elara", type="cover", name="closed")


threading.Thread(target=serve if socket.gethostname() == "n0" else listen, daemon=True).start()
for request, body in node.messages():
    node.reply(request, echo=body["echo"])
