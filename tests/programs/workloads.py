"""A store for every workload, on one thread: workloads.py WORKLOAD [BUG [HOST LEVEL]].

HOST is `server`, which takes one request per connection on port 7000, or by default `program`, a node for
Maelstrom. With the bug `none` it is linearizable, and a server replays its log after a crash.
The bug `stuck,SYMPTOM,FUNCTION,KEY,MILLISECONDS` is a `Defect` of tests/common/stuck.rs; the key -1 is all keys.
"""
import sys, time

import quick_json as json

workload, bug, host, level = sys.argv[1:] + ["none", "program", ""][len(sys.argv) - 2:]
LEASE, START = 0.5, time.time()
FAIL, REFUSED, HANGS = {"fail": "conflict"}, {"refused": "read-only"}, {}
state, requests = {}, 0

def seen(value):
    """The result of a read."""
    if bug == "garbage" and requests > 10:
        return value + [-7] if isinstance(value, list) else -7
    return value

def key_value(op, kind, now):
    key, old = op["key"], state.get(op["key"])
    if kind.startswith(("read", "get")):
        return {"value": seen(old)}
    if kind == "cas" and old != op["from"] and not (bug == "creates" and old is None):
        return FAIL
    if "delta" in op or "element" in op:
        state[key] = (old or 0) + op["delta"] if "delta" in op else (old or []) + [op["element"]]
        return {"value": state[key]}
    state[key] = (old or "") + op["value"] if kind == "append" else op.get("to", op.get("value"))

def sets(op, kind, now):
    if kind == "read":
        is_stale = bug == "stale" and requests < 20 or bug == "late" and now < START + 20
        return {"messages" if workload == "broadcast" else "value": list(state)[is_stale:]}
    state[op.get("element", op.get("message"))] = True
    if kind == "remove":
        del state[op["element"]]

def counter(op, kind, now):
    state[0] = state.get(0, 0) + op.get("delta", 0) * (9 if bug == "repeats" else 1)
    return kind != "add" and {"value": state[0]}

def transactions(op, kind, now):
    for step in op["txn"]:
        function, key, value = step
        if function == "r":
            step[2] = state.get(key) and seen(state[key])
        else:
            state[key] = value if function == "w" else state.get(key, []) + [value]
    return {"txn": op["txn"]}

def bank(op, kind, now):
    if kind == "balances":
        return {"balances": [state.get(account, 6) for account in op["accounts"]]}
    if state.get(op["from"], 6) < op["amount"] and bug != "overdraws":
        return FAIL
    state[op["from"]] = state.get(op["from"], 6) - op["amount"]
    state[op["to"]] = state.get(op["to"], 6) + op["amount"] * (bug != "leaks")

def queue(op, kind, now):
    """Each message has the time from which it can be taken."""
    waiting = state.setdefault("messages", [])
    if kind == "enqueue":
        waiting += [[op["message"], 0] for _ in range(2 if bug == "repeats" else 1)]
    elif kind == "done":
        return {"messages": [message for message, _ in waiting]}
    elif kind == "ack":
        held = [entry for entry in waiting if entry[0] == op["message"] and entry[1] > now]
        return waiting.remove(held[0]) if held else FAIL
    else:
        entry = ([it for it in waiting if it[1] <= now] or [[None, 0]])[-(bug == "stack")]
        entry[1] = now + (LEASE if level in ("at-least-once", "exactly-once", "fifo") else 1e9)
        return {"message": entry[0]}

def logs(op, kind, now):
    if kind == "send":
        state.setdefault(op["key"], []).append(op["msg"])
        return {"offset": len(state[op["key"]]) - 1}
    if kind == "poll":
        return {"msgs": {key: list(enumerate(state.get(key, [])))[first:] for key, first in op["offsets"].items()}}
    return kind == "list_committed_offsets" and {"offsets": {}}

def lock(op, kind, now):
    owner, token, end = state.get("holder", (None, None, 0))
    if kind == "acquire":
        if now < end and bug != "shares":
            return FAIL
        token = -requests if bug == "counts-down" else requests
        state["holder"] = op["owner"], token, now + (LEASE if workload == "lock" else 1e9)
        return workload != "mutex" and {"token": token}
    if not (now < end and op.get("owner", owner) == owner and op.get("token") in (None, token) or bug == "shares"):
        return FAIL
    if kind == "read":
        return {"value": state.get("resource")}
    state.update({"resource": op["owner"]} if kind == "write" else {"holder": (None, None, 0)})

def watch(op, kind, now):
    changes = state.setdefault("changes", [])
    if kind == "watch":
        return {"events": changes[op["from"] - 1:]}
    if kind == "put":
        state[op["key"]] = op["value"]
        changes.append([kind, len(changes) + 1, op["key"], op["value"]])
    elif kind == "delete":
        if state.pop(op["key"], None) is None:
            return {"revision": None}
        changes += [[kind, len(changes) + 1, op["key"]]] * (2 if bug == "repeats" else 1)
    return {"revision": len(changes)}

def ids(op, kind, now):
    state[len(state)] = True
    return {"id": len(state)}

STORES = {
    "register cas-register lin-kv key-value kv": key_value,
    "set g-set broadcast": sets,
    "counter pn-counter g-counter": counter,
    "list-append rw-register txn-list-append txn-rw-register multi-register": transactions,
    "bank": bank,
    "queue job-queue": queue,
    "kafka": logs,
    "lock mutex fenced-lock": lock,
    "watch": watch,
    "unique-ids": ids,
    "echo": lambda op, kind, now: {"echo": seen(op["echo"])},
}
[store] = [store for names, store in STORES.items() if workload in names.split()]

def is_stuck(op, now):
    _, _, function, key, since = bug.split(",")
    keys = [op["from"], op["to"]] if "amount" in op else [op.get("key", 0)]
    if "txn" in op:
        keys = [step[1] for step in op["txn"] if step[0] != "r"]
    has_key = any(int(key) in (-1, int(own) % 1000) for own in keys)
    return op["type"] == function.replace("-", "_") and has_key and now >= START + int(since) / 1000

def execute(op, now):
    global requests
    requests += 1
    if bug.startswith("stuck") and is_stuck(op, now):
        return {"Hangs": HANGS, "Refuses": REFUSED, "RollsBack": FAIL}[bug.split(",")[1]]
    if bug == "forgets" and requests % 13 == 0:
        state.clear()
    return store(op, op["type"], now) or {}

if host == "program":
    for line in sys.stdin:
        message = json.loads(line)
        op = message["body"]
        result = {} if op["type"] in ("init", "topology") else execute(op, time.time())
        if result is HANGS:
            continue
        code = 22 if result is FAIL else 11 if result is REFUSED else None
        body = {"type": "error", "code": code} if code else {"type": op["type"] + "_ok", **result}
        body["in_reply_to"] = op["msg_id"]
        print(json.dumps({"src": message["dest"], "dest": message["src"], "body": body}), flush=True)
else:
    import _socket
    log = open("log", "a+")
    log.seek(0)
    for line in log:
        execute(*json.loads(line))
    listener, hanging = _socket.socket(), []
    listener.setsockopt(_socket.SOL_SOCKET, _socket.SO_REUSEADDR, 1)
    listener.bind(("", 7000))
    listener.listen()
    while True:
        connection = _socket.socket(_socket.AF_INET, _socket.SOCK_STREAM, 0, listener._accept()[0])
        try:
            request = b""
            while not request.endswith(b"\n") and (part := connection.recv(65536)):
                request += part
            entry = json.loads(request.decode()), time.time()
            print(json.dumps(entry), file=log, flush=True)
            result = execute(*entry)
            if result is HANGS:
                hanging.append(connection)
                continue
            connection.sendall(json.dumps(result).encode() + b"\n")
        except (OSError, ValueError):
            pass
        connection.close()
