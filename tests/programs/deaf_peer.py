"""Echoes, each of them after a sync. Meanwhile, every node sends more to the first one than that will ever read."""

import json
import os
import socket
import sys
import threading


def listen():
    listener = socket.create_server(("", 7000))
    accepted = []
    while True:
        accepted.append(listener.accept())


def send():
    with socket.create_connection(("n0", 7000)) as connection:
        connection.sendall(b"x" * 2_000_000)


file = open("log", "w")
for line in sys.stdin:
    question = json.loads(line)
    body = {"type": "init_ok", "in_reply_to": question["body"]["msg_id"]}
    if question["body"]["type"] == "init":
        threading.Thread(target=listen if question["dest"] == "n0" else send, daemon=True).start()
    else:
        body.update(type="echo_ok", echo=question["body"]["echo"])
        print(body["echo"], file=file, flush=True)
        os.fsync(file.fileno())
    print(json.dumps({"src": question["dest"], "dest": question["src"], "body": body}), flush=True)
