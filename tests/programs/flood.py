"""Passes each new value on to the neighbours, once. It serves `broadcast`, and with all peers as neighbours `g-set`.

no-relay: it passes on only the values of clients.   deaf: the last node ignores its peers.
no-zero: it takes 0 for "no value".                  invents: it returns a value that nobody sent.
"""
import node

seen, neighbours = set(), None
for message, body in node.messages():
    is_from_client = message["src"].startswith("c")
    if body["type"] == "topology":
        neighbours = body["topology"][node.name]
        node.reply(message)
    elif body["type"] == "read":
        values = sorted(seen) + [-1] * (node.has("invents") and len(seen) > 2)
        node.reply(message, **{"value" if neighbours is None else "messages": values})
    elif is_from_client or not (node.has("deaf") and node.name == node.names[-1]):
        value = body.get("message", body.get("element"))
        if value not in seen and (is_from_client or not node.has("no-relay")) and (value or not node.has("no-zero")):
            for peer in node.peers() if neighbours is None else neighbours:
                if peer != message["src"]:
                    node.send(peer, type="pass", message=value)
        seen.add(value)
        if is_from_client:
            node.reply(message)
