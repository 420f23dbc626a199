"""Transactions on lists or registers. The first node executes them all, one after the other; a flag plants a bug.

The node collects the requests of a few milliseconds in a batch, so that the transactions of a batch are concurrent. For each key
it keeps all values that were written: a read of a list returns them all, and a read of a register the last one.
"""
import os, select, sys

import quick_json as json

flags = set(sys.argv[1:])
name, nodes, unread = "", [], b""
store, uses_lists = {}, False
CONFLICT = 30


def send(source, to, body):
    print(json.dumps({"src": source, "dest": to, "body": body}), flush=True)


def next_batch():
    global unread
    while b"\n" not in unread or select.select([0], [], [], 0.004)[0]:
        unread += os.read(0, 1 << 16) or sys.exit()
    *lines, unread = unread.split(b"\n")
    return [json.loads(line) for line in lines]


def written_keys(txn):
    return {key for function, key, _ in txn if function != "r"}


def result(values):
    if not values:
        return 0 if "zero" in flags else None
    if "garbage" in flags:
        values = values[:-1] + [values[-1] + 1000]
    return list(values) if uses_lists else values[-1]


def apply(step, state):
    function, key, value = step
    if function == "r":
        step[2] = result(state.get(key))
    else:
        state[key] = state.get(key, []) + [value] * (2 if "duplicates" in flags else 1)


def read_from(state, steps):
    for step in steps:
        if step[0] == "r":
            apply(step, state)


def cross_updates(batch):
    """Two transactions update two keys in opposite orders: the first reads of each show the last writes of the other."""
    last_writes = [{key: value for function, key, value in txn if function == "w"} for txn in batch]
    for txn in batch:
        for step in txn:
            if step[0] == "r":
                step[2] = None
    for one, other in zip(range(0, len(batch), 2), range(1, len(batch), 2)):
        keys = sorted(last_writes[one].keys() & last_writes[other].keys())
        for key, reader, writer in zip(keys, [one, other], [other, one]):
            first = next(step for step in batch[reader] if step[1] == key)
            if first[0] == "r":
                first[2] = last_writes[writer][key]


def execute(batch):
    """Fills in the reads of these transactions. Returns the indices of those that abort."""
    if "interleaved" in flags:
        for position in range(max(map(len, batch), default=0)):
            for txn in batch:
                if position < len(txn):
                    apply(txn[position], store)
        return set()
    snapshot, aborted, locked = dict(store), set(), set()
    for index, txn in enumerate(batch):
        before, keys = dict(store), written_keys(txn)
        if "snapshots" in flags and keys & locked:
            aborted.add(index)
            continue
        locked |= keys
        for step in txn:
            apply(step, store)
        if "no-rollback" in flags and index == 1:
            aborted.add(index)
        if "snapshots" in flags:
            read_from(snapshot, [step for step in txn if step[1] not in keys])
        if "ignores-own-writes" in flags:
            read_from(before, txn)
        if "unchecked-updates" in flags:
            read_from(snapshot, txn[:1])
        if "intermediate" in flags:
            read_from(intermediate, [step for step in txn if step[1] not in keys])
            intermediate.update({key: store[key][: len(before.get(key, [])) + 1] for key in keys})
    for txn in batch:
        keys = written_keys(txn)
        if "late-reads" in flags:
            read_from(store, [step for step in txn if step[1] not in keys])
        if "read-skew" in flags and not keys:
            read_from(snapshot, [step for step in txn if step[1] == txn[0][1]])
        if "stale" in flags and not keys:
            read_from(previous, txn)
    if "crossed-updates" in flags:
        cross_updates(batch)
    previous.update(snapshot)
    return aborted


# The state after the first write of each key's last writer, and the state before the previous batch.
intermediate, previous = {}, {}
while True:
    requests = []
    for message in next_batch():
        source, body = message["src"], message["body"]
        if body["type"] == "init":
            name, nodes = body["node_id"], body["node_ids"]
            send(name, source, {"type": "init_ok", "in_reply_to": body["msg_id"]})
        elif name != nodes[0] and "everywhere" not in flags:
            send(source, nodes[0], body)
        else:
            uses_lists |= any(step[0] == "append" for step in body["txn"])
            if "prints" in flags:
                print(body["txn"], file=sys.stderr, flush=True)
            requests.append((source, body))
    aborted = execute([body["txn"] for _, body in requests])
    for index, (source, body) in enumerate(requests):
        txn = [step for step in body["txn"] if step[0] == "r" or "omits-writes" not in flags]
        reply = {"type": "error", "code": CONFLICT} if index in aborted else {"type": "txn_ok", "txn": txn}
        send(name, source, {**reply, "in_reply_to": body["msg_id"]})
