"""A broadcast node that handles each message in a thread of its own, as Maelstrom's library for Go does.

It asserts the order of Maelstrom's start: `init` on all nodes, then `topology` on all nodes, then requests.
"""
import json
import os
import sys
import threading
import time

name, neighbours, seen, lock = None, None, set(), threading.Lock()
threading.excepthook = lambda failure: (print(repr(failure.exc_value), file=sys.stderr), os._exit(1))


def send(destination, **body):
    with lock:
        print(json.dumps({"src": name, "dest": destination, "body": body}), flush=True)


def handle(message):
    global name, neighbours
    body, fields = message["body"], {}
    assert isinstance(message["id"], int)
    if body["type"] == "init":
        time.sleep(0.3 * (1 + body["node_ids"].index(body["node_id"])))
        name = body["node_id"]
    elif body["type"] == "hello":
        assert name, "a peer got its topology before this node had answered init"
    elif body["type"] == "topology":
        for peer in body["topology"][name]:
            send(peer, type="hello")
        time.sleep(0.5 if name == "n0" else 0)
        neighbours = body["topology"][name]
    elif body["type"] == "read":
        fields["messages"] = sorted(seen)
    elif body["message"] not in seen:
        seen.add(body["message"])
        for peer in neighbours:
            send(peer, type="broadcast", message=body["message"])
    if "msg_id" in body:
        send(message["src"], type=body["type"] + "_ok", in_reply_to=body["msg_id"], **fields)


for line in sys.stdin:
    threading.Thread(target=handle, args=(json.loads(line),)).start()
