"""A counter in lin-kv. Each node sets it to 0 before it answers `init`, and the last node takes a second for that."""

import collections
import json
import sys
import time

requests = collections.deque()


def send(destination, **body):
    print(json.dumps({"src": node, "dest": destination, "body": body}), flush=True)


def call(**body):
    send("lin-kv", key="sum", msg_id=1, **body)
    for line in sys.stdin:
        message = json.loads(line)
        if message["src"] == "lin-kv":
            return message["body"]
        requests.append(message)


while True:
    request = requests.popleft() if requests else json.loads(sys.stdin.readline())
    body, node = request["body"], request["dest"]
    result = {}
    if body["type"] == "init":
        time.sleep(node == body["node_ids"][-1])
        call(type="write", value=0)
    elif body["type"] == "read":
        result["value"] = call(type="read")["value"]
    else:
        while True:
            old = call(type="read")["value"]
            if call(type="cas", to=old + body["delta"], **{"from": old})["type"] == "cas_ok":
                break
    send(request["src"], type=body["type"] + "_ok", in_reply_to=body["msg_id"], **result)
