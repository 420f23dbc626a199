"""A durable counter, and its client, which repeats an addition whose answer was lost.

    retried_commit.py            the server
    retried_commit.py SERVER     the client
"""

import json
import os
import socket
import sys
import time


def serve():
    log = os.open("log", os.O_RDWR | os.O_APPEND | os.O_CREAT)
    listener = socket.create_server(("", 7000))
    while True:
        connection, _ = listener.accept()
        with connection:
            try:
                if delta := int(connection.recv(99)):
                    os.write(log, b"+" * delta)
                    os.fsync(log)
                connection.sendall(b"%d" % os.fstat(log).st_size)
            except (OSError, ValueError):
                pass


def add(server, delta):
    while True:
        try:
            with socket.create_connection((server, 7000), timeout=1) as connection:
                connection.sendall(b"%d" % delta)
                return int(connection.recv(99))
        except (OSError, ValueError):
            time.sleep(0.05)


if len(sys.argv) == 1:
    serve()
for line in sys.stdin:
    delta = json.loads(line).get("delta", 0)
    value = add(sys.argv[1], delta)
    print(json.dumps({} if delta else {"value": value}), flush=True)
