"""A counter in the service `seq-kv`. With `careless`, it writes the sum without looking whether another node was faster."""
import sys

import quick_json as json

name, number, waiting = "", 0, {}


def send(to, body):
    print(json.dumps({"src": name, "dest": to, "body": body}), flush=True)


def ask(body, then):
    global number
    number += 1
    waiting[number] = then
    send("seq-kv", {"key": "sum", "msg_id": number, **body})


def add(delta, done):
    def has_read(answer):
        old = answer.get("value", 0)
        change = {"type": "cas", "from": old, "to": old + delta, "create_if_not_exists": True}
        if "careless" in sys.argv:
            change = {"type": "write", "value": old + delta}
        ask(change, lambda answer: add(delta, done) if answer["type"] == "error" else done(answer))

    ask({"type": "read"}, has_read)


def read(done):
    """A reader of `seq-kv` may see an old value. After a write that changes something, it sees the newest."""
    fence = {"type": "write", "key": name, "value": number}
    ask(fence, lambda _: ask({"type": "read"}, lambda answer: done(answer.get("value", 0))))


for line in sys.stdin:
    question = json.loads(line)
    source, body = question["src"], question["body"]
    if "in_reply_to" in body:
        waiting.pop(body["in_reply_to"])(body)
        continue
    if body["type"] == "init":
        name = body["node_id"]
    answer = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    if body["type"] == "add":
        add(body["delta"], lambda _, to=source, answer=answer: send(to, answer))
    elif body["type"] == "read":
        read(lambda value, to=source, answer=answer: send(to, {**answer, "value": value}))
    else:
        send(source, answer)
