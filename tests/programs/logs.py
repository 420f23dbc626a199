"""A log of messages for each key. It crashes on requests that Maelstrom cannot send.

Each node keeps logs of its own. With `sharded`, sends go to the node that owns the key; with `lin-kv`, that service has the logs.
"""
import node
from node import has

FIRST = 1000 if has("from-1000") else 1 if has("from-1") else 0
STEP = 3 if has("sparse") else -1 if has("decreasing") else 1
logs, committed, returned, waiting = {}, {}, set(), {}


def append(log, message):
    log.append([FIRST + STEP * len(log), message])
    return log[-1][0]


def send(request, key, message):
    log = logs.setdefault(key, [])
    offset, is_third = append(log, message), len(log) == 3
    if is_third and has("stores-twice"):
        append(log, message)
    if is_third and has("reuses-offset"):
        offset = log.pop()[0] - STEP
    if is_third and has("denies"):
        return node.reply(request, type="error", code=14)
    node.reply(request, offset=offset)


def events(log, start):
    found = [event for event in log if event[0] >= start or has("from-zero")]
    if has("backwards"):
        return found[:-1][::-1] + found[-1:]
    if has("skips"):
        return found[:1] + found[2:]
    if has("invents") and len(found) > 3:
        return found + [[10**6, -7]]
    if has("loses-first") or has("jumps") and start > 0:
        return [event for event in found if event[0] > start]
    if has("loses-last"):
        return found[:-1]
    if has("flat"):
        return [message for _, message in found]
    return found * 2 if has("twice") else found[:2] if has("two-per-key") else found


def poll(request, offsets):
    assert all(start == 0 or (key, start - 1) in returned for key, start in offsets.items())
    found = {key: events(logs.get(key, []), start) for key, start in offsets.items()}
    if has("mixes-keys"):
        found = {key: next(iter(found.values())) for key in found}
    if has("one-key"):
        found = dict([item for item in found.items() if item[1]][:1])
    if has("nulls"):
        found = {key: log or None for key, log in found.items()} or None
    if not has("flat"):
        returned.update((key, event[0]) for key, log in (found or {}).items() for event in log or [])
    node.reply(request, msgs=found)


def commit(request, offsets):
    assert offsets and returned.issuperset(offsets.items())
    committed.update({key: offset + has("commits-next") for key, offset in offsets.items()})
    if has("retention"):
        for key, offset in offsets.items():
            logs[key][:] = [[-1, None] if event[0] <= offset else event for event in logs[key]]
    node.reply(request)


def list_committed(request, keys):
    assert keys
    if has("lists-only-committed") and not committed.keys() >= set(keys):
        return node.reply(request, type="error", code=13 if has("indefinite") else 20)
    offsets = {key: committed.get(key, FIRST) for key in keys if key in committed or has("commits-next")}
    node.reply(request, offsets={key: 10**6 for key in keys} if has("committed-ahead") else offsets)


def ask(then, **body):
    waiting[len(waiting)] = then
    node.send("lin-kv", msg_id=len(waiting) - 1, **body)


def send_shared(request, key, message):
    def has_read(answer):
        old = answer.get("value", [])
        new = list(old)
        offset = append(new, message)

        def has_written(answer):
            if answer["type"] == "error":
                return send_shared(request, key, message)
            node.reply(request, offset=offset)

        if has("careless"):
            return ask(has_written, type="write", key=key, value=new)
        ask(has_written, type="cas", key=key, to=new, create_if_not_exists=True, **{"from": old})

    ask(has_read, type="read", key=key)


def poll_shared(request, offsets, unread):
    def has_read(answer):
        logs[unread[0]] = answer.get("value", [])
        poll_shared(request, offsets, unread[1:])

    return ask(has_read, type="read", key=unread[0]) if unread else poll(request, offsets)


for request, body in node.messages():
    kind = body["type"]
    if request["src"] == "lin-kv":
        waiting[body["in_reply_to"]](body)
    elif kind == "forward":
        send(body["request"], body["key"], body["msg"])
    elif kind == "send" and has("sharded"):
        owner = node.names[int(body["key"]) % len(node.names)]
        node.send(owner, type="forward", request=request, key=body["key"], msg=body["msg"])
    elif kind == "send":
        (send_shared if has("lin-kv") else send)(request, body["key"], body["msg"])
    elif kind == "poll":
        poll_shared(request, body["offsets"], list(body["offsets"]) if has("lin-kv") else [])
    elif kind == "commit_offsets":
        commit(request, body["offsets"])
    else:
        list_committed(request, body["keys"])
