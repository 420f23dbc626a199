"""A counter: each node tells the others its own sum. With `twice`, it adds what it hears again and again."""
import select, sys, time

import quick_json as json

name, others, sums, next_share = "", [], {}, 0.0


def send(to, body):
    print(json.dumps({"src": name, "dest": to, "body": body}), flush=True)


while True:
    if time.monotonic() >= next_share:
        next_share = time.monotonic() + 0.3
        for node in others:
            send(node, {"type": "share", "sum": sums[name]})
    if not select.select([sys.stdin], [], [], max(0, next_share - time.monotonic()))[0]:
        continue
    question = json.loads(sys.stdin.readline())
    source, body = question["src"], question["body"]
    if body["type"] == "share":
        sums[source] = body["sum"] + (sums.get(source, 0) if "twice" in sys.argv else 0)
        continue
    answer = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    if body["type"] == "init":
        name, others = body["node_id"], [node for node in body["node_ids"] if node != body["node_id"]]
        sums[name] = 0
    elif body["type"] == "add":
        sums[name] += body["delta"]
    elif body["type"] == "read":
        answer["value"] = sum(sums.values())
    send(source, answer)
