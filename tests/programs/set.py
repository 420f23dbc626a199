"""A set that grows. With `alone`, no node tells the others."""
import select, sys, time

import quick_json as json

name, others, elements, next_share = "", [], set(), 0.0


def send(to, body):
    print(json.dumps({"src": name, "dest": to, "body": body}), flush=True)


while True:
    if time.monotonic() >= next_share:
        next_share = time.monotonic() + 0.3
        for node in others if "alone" not in sys.argv else []:
            send(node, {"type": "share", "elements": sorted(elements)})
    if not select.select([sys.stdin], [], [], max(0, next_share - time.monotonic()))[0]:
        continue
    question = json.loads(sys.stdin.readline())
    body = question["body"]
    if body["type"] == "share":
        elements.update(body["elements"])
        continue
    answer = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    if body["type"] == "init":
        name, others = body["node_id"], [node for node in body["node_ids"] if node != body["node_id"]]
    elif body["type"] == "add":
        elements.add(body["element"])
    elif body["type"] == "read":
        answer["value"] = sorted(elements)
    send(question["src"], answer)
