"""Ids from one counter: each node asks the first one over TCP."""

import json
import os
import socket
import sys
import threading

FIRST = ("10.0.0.1", 7000)


def serve():
    """The first node counts in a file, and answers each connection line by line."""
    listener = socket.create_server(("", FIRST[1]))
    count = int(open("count").read() or 0) if os.path.exists("count") else 0
    lock = threading.Lock()

    def answer(connection):
        nonlocal count
        for _ in connection.makefile():
            with lock:
                count += 1
                with open("count.new", "w") as file:
                    file.write(str(count))
                    file.flush()
                    if "careless" not in sys.argv:
                        os.fsync(file.fileno())
                os.rename("count.new", "count")
                folder = os.open(".", os.O_RDONLY)
                if "careless" not in sys.argv:
                    os.fsync(folder)
                os.close(folder)
                connection.sendall(f"{count}\n".encode())

    while True:
        connection, _ = listener.accept()
        threading.Thread(target=answer, args=[connection], daemon=True).start()


def ask():
    with socket.create_connection(FIRST) as connection:
        connection.sendall(b"next\n")
        return int(connection.makefile().readline())


def reply(question, body):
    body["in_reply_to"] = question["body"]["msg_id"]
    print(json.dumps({"src": question["dest"], "dest": question["src"], "body": body}), flush=True)


def generate(question):
    try:
        reply(question, {"type": "generate_ok", "id": ask()})
    except (OSError, ValueError) as error:
        reply(question, {"type": "error", "code": 13, "text": type(error).__name__})


for line in sys.stdin:
    question = json.loads(line)
    if question["body"]["type"] == "init":
        if question["dest"] == "n0":
            threading.Thread(target=serve, daemon=True).start()
        reply(question, {"type": "init_ok"})
    else:
        threading.Thread(target=generate, args=[question], daemon=True).start()
