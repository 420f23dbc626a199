"""A register on one node, with a bug that a fault which is long over must not excuse.

Each CAS fails. With `stale-lock`, it also waits for its old lock file to go after a restart.
"""
import os, sys, time

import quick_json as json

if "stale-lock" in sys.argv:
    while os.path.exists("lock"):
        time.sleep(1)
    open("lock", "w").close()

for line in sys.stdin:
    request = json.loads(line)
    body = request["body"]
    answer = {"type": body["type"] + "_ok"}
    path = f"key-{body.get('key')}"
    if body["type"] == "echo":
        answer["echo"] = body["echo"]
    elif body["type"] == "write":
        with open(path, "w") as file:
            file.write(json.dumps(body["value"]))
    elif body["type"] == "read" and os.path.exists(path):
        with open(path) as file:
            answer["value"] = json.loads(file.read())
    elif body["type"] == "read":
        answer = {"type": "error", "code": 20, "text": "the key does not exist"}
    elif body["type"] == "cas":
        answer = {"type": "error", "code": 11, "text": "try again later"}
    answer["in_reply_to"] = body["msg_id"]
    print(json.dumps({"src": request["dest"], "dest": request["src"], "body": answer}), flush=True)
