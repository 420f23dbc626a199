"""The node n0 hands out all ids, and answers the clients of the others itself.

own-counter: each node counts for itself.   slow-start: a node takes seven seconds to start.
"""
import time

import node

if node.has("slow-start"):
    time.sleep(7)

count = 0
for message, body in node.messages():
    if node.name == "n0" or node.has("own-counter"):
        count += 1
        node.reply(body.get("request", message), id=count)
    else:
        node.send("n0", type="relay", request=message)
