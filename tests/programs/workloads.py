"""One node that serves the workload in its first argument. With `wrong`, it forgets or repeats something after 20 requests.

With `creates`, a compare-and-set succeeds on a missing key.
"""
import json, sys

workload, is_wrong = sys.argv[1], "wrong" in sys.argv
state, elements, total = {}, [], 0

for count, line in enumerate(sys.stdin):
    question = json.loads(line)
    body = question["body"]
    kind, key = body["type"], body.get("key")
    answer = {"type": kind + "_ok", "in_reply_to": body["msg_id"]}
    fails = is_wrong and count == 20
    if fails:
        state, elements, total = {}, [], total + 1000
    if kind == "echo":
        answer["echo"] = "?" if is_wrong and count >= 20 else body["echo"]
    elif kind == "generate":
        answer["id"] = min(count, 20) if is_wrong else count
    elif kind == "broadcast" or "element" in body:
        elements.append(body.get("message", body.get("element")))
    elif kind == "add":
        total += body["delta"]
    elif kind == "read":
        value = state.get(key) if workload == "lin-kv" else total if "counter" in workload else elements
        answer["messages" if workload == "broadcast" else "value"] = value
    elif kind == "write":
        state[key] = body["value"]
    elif kind == "cas" and state.get(key, body["from"] if "creates" in sys.argv else None) == body["from"]:
        state[key] = body["to"]
    elif kind == "cas":
        answer.update(type="error", code=22)
    elif kind == "txn":
        answer["txn"] = []
        for function, key, value in body["txn"]:
            if function != "r":
                state[key] = value if function == "w" else state.get(key, []) + [value]
            answer["txn"].append([function, key, state.get(key) if function == "r" else value])
    elif kind == "send":
        state.setdefault(key, []).append(body["msg"])
        answer["offset"] = len(state[key]) - 1
    elif kind == "list_committed_offsets":
        answer["offsets"] = {}
    elif kind == "poll":
        answer["msgs"] = {log: list(enumerate(state.get(log, [])))[start:] for log, start in body["offsets"].items()}
    print(json.dumps({"src": question["dest"], "dest": question["src"], "body": answer}), flush=True)
