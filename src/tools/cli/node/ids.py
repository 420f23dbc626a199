"""Generates unique ids: each id is synced before it is returned.

`python3 ids.py no-sync` omits the sync, so an id may repeat after a power failure.
"""
import json
import os
import sys

name = ""
file = open("given", "a+")
file.seek(0)
# A power failure may replace parts of unsynced data by zeros.
last = max([0, *map(int, file.read().replace("\0", " ").split())])

for line in sys.stdin:
    question = json.loads(line)
    body = question["body"]
    answer = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    if body["type"] == "init":
        name = body["node_id"]
        os.fsync(os.open(".", os.O_RDONLY))  # makes the file's name durable
    if body["type"] == "generate":
        last += 1
        print(last, file=file, flush=True)
        if "no-sync" not in sys.argv:
            os.fsync(file.fileno())
        answer["id"] = f"{name}-{last}"
    print(json.dumps({"src": question["dest"], "dest": question["src"], "body": answer}), flush=True)
