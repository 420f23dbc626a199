"""Generates ids, and syncs the last one only after it has answered."""
import os, sys

import quick_json as json

file = open("given", "a+")
file.seek(0)
last = max([0, *map(int, file.read().replace("\0", " ").split())])
os.fsync(os.open(".", os.O_RDONLY))
for line in sys.stdin:
    question = json.loads(line)
    body = question["body"]
    answer = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    if body["type"] == "generate":
        last += 1
        print(last, file=file, flush=True)
        answer["id"] = f"{question['dest']}-{last}"
    print(json.dumps({"src": question["dest"], "dest": question["src"], "body": answer}), flush=True)
    os.fsync(file.fileno())
