"""Echoes. At its third request it does what its argument names, which would harm elara or a terminal if nothing limited it."""
import os
import sys

import node

MEBIBYTE = b"x" * 2**20
ESCAPES = "\x1b]0;title\x07\x1b[31m\r\x9b\u202e"


def write(descriptor, data):
    with open(descriptor, "wb", closefd=False) as file:
        file.write(data)


def misbehave(request):
    # The floods end far beyond elara's limits. If a limit is broken, a test must fail, and not fill the memory of the machine.
    for _ in range(100 if node.has("floods-output") else 0):
        write(1, MEBIBYTE)
    for _ in range(200 if node.has("floods-errors") else 0):
        write(2, b"retrying, and this line is as long as lines of a log are\n" * 10_000)
    if node.has("long-line"):
        write(1, MEBIBYTE * 17 + b"\n")
    if node.has("deep-line"):
        write(1, b"[" * 100_000 + b"\n")
    if node.has("deep-reply"):
        write(1, b'{"src":"n0","dest":"c0","body":{"echo":%s}}\n' % (b"[" * 100_000 + b"]" * 100_000))
    if node.has("not-utf-8"):
        write(1, b"\xff\xfe\n")
    if node.has("huge-node"):
        node.send(f"n{2**32 - 1}", type="hello")
    if node.has("huge-index"):
        node.send("elara", type="apply", index=2**64 - 1, entry=1)
    if node.has("far-indices"):
        for index in [*range(1, 2**26, 2**15), 2**63 - 1]:
            node.send("elara", type="apply", index=index, entry=1)
    if node.has("strays"):
        node.send(f"c{2**32 - 6}", type="echo_ok", in_reply_to=2**64 - 1)
        node.send("lin-kv")
        node.send("elara", type="role", role="leader", term=2**63 - 1)
        node.reply(request, echo=request["body"]["echo"])
    if node.has("escapes"):
        node.send("elara", type="cover", name="mark" + ESCAPES)
        node.send("n0", type="kind" + ESCAPES)
        node.reply(request, type="error", code=13, text="error" + ESCAPES)
        print("log" + ESCAPES, file=sys.stderr, flush=True)
    if node.has("escapes-and-exits"):
        print("last" + ESCAPES, file=sys.stderr, flush=True)
        os._exit(1)
    if node.has("escapes-in-a-field"):
        write(1, b'{"src":"n0","dest":"c0","body":{},"field\\u001b[31m":1}\n')


requests = (message for message, body in node.messages() if body.get("type") == "echo")
for number, request in enumerate(requests):
    if number == 2:
        misbehave(request)
    node.reply(request, echo=request["body"]["echo"])
