"""Totally available transactions on registers: each node executes them alone, and then sends their last writes to the others.

With `each-write`, each write has a message of its own, so another node shows values that their transaction overwrote.
"""
import node

registers = {}
for message, body in node.messages():
    if body["type"] == "writes":
        registers.update(body["writes"])
        continue
    writes = []
    for step in body["txn"]:
        function, key, value = step
        if function == "w":
            registers[key] = value
            writes.append((key, value))
        else:
            step[2] = registers.get(key)
    for peer in node.peers():
        for part in [[write] for write in writes] if node.has("each-write") else [writes]:
            node.send(peer, type="writes", writes=part)
    node.reply(message, txn=body["txn"])
