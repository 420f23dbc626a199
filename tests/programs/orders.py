"""Echoes, and marks the orders in which it sees threads and files."""

import json, os, select, sys, threading, time


def send(destination, body):
    print(json.dumps({"src": "n0", "dest": destination, "body": body}), flush=True)


def cover(name):
    send("elara", {"type": "cover", "name": name})


def race():
    """Two threads wait for the same pipe."""
    order, (reader, writer) = [], os.pipe()

    def run(name):
        select.select([reader], [], [])
        order.append(name)

    for name in "ab":
        threading.Thread(target=run, args=name).start()
    time.sleep(0.001)
    os.write(writer, b"x")
    time.sleep(0.001)
    return "".join(order)


for number, line in enumerate(sys.stdin):
    files = [open(f"{letter}{number}", "w") for letter in "ab"]
    cover("threads." + race())
    cover("files." + "".join(name[0] for name in os.listdir() if name[1:] == str(number)))
    sync = threading.Thread(target=os.fsync, args=files[:1])
    sync.start()
    time.sleep(0.0001)
    if sync.is_alive():
        cover("sync.concurrent")
    question = json.loads(line)
    body = question["body"]
    send(question["src"], {**body, "type": body["type"] + "_ok", "in_reply_to": body["msg_id"]})
