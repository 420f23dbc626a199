"""A counter for one node. Its argument names a way to break the protocol, or to stop answering."""
import sys
import time

import node
import quick_json as json

if node.has("no-flush"):
    node.print = lambda text, flush: sys.stdout.write(text + "\n")
if node.has("no-line-break"):
    node.print = lambda text, flush: print(text, end="", flush=True)
if node.has("thread-dies"):
    import threading
    threading.Thread(target=time.sleep, args=(1000,)).start()

if node.has("forwards-init"):
    print(json.dumps({**json.loads(input()), "dest": "lin-kv"}), flush=True)

total = 0
for number, (message, body) in enumerate(node.messages()):
    if number == 9:
        if node.has("thread-dies") or node.has("exits"):
            raise ValueError("the cause")
        if node.has("prints"):
            print("a debugging line", flush=True)
        if node.has("no-such-node"):
            node.send("n7", type="hello")
        if node.has("floods"):
            node.send("n0", type="again")
        if node.has("no-source"):
            print(json.dumps({"src": "", "dest": "n0", "body": {}}), flush=True)
    for _ in range(10_000 if node.has("logs-much") else 0):
        print(time.time(), file=sys.stderr, flush=True)
    if node.has("logs-much"):
        time.sleep(0.001)
    if body["type"] == "again":
        node.send("n0", type="again")
    elif body["type"] == "echo":
        node.reply(message, echo=body["echo"])
    elif body["type"] == "add":
        total += body["delta"]
        node.reply(message, **({"delta": body["delta"]} if node.has("extra-field") else {}))
    elif node.has("no-read"):
        node.reply(message, type="error", code=10)
    elif node.has("wrong-type"):
        node.reply(message, type="ok", value=total)
    elif node.has("no-value"):
        node.reply(message)
    else:
        node.reply(message, value=str(total) if node.has("text-value") else total)
