"""Echoes, and has two bugs: it gives up at its sixth request, and after a pause. Fewer requests bring pauses, so a shrinker that
takes all exits for one failure slides from the first bug to the second."""
import sys
import time

import node

last = None
for count, (message, body) in enumerate(node.messages(), 1):
    if count == 6:
        sys.exit(f"{node.name} has no room for request {body['msg_id']}")
    if last is not None and time.monotonic() - last > 0.1:
        sys.exit(f"{node.name} has waited {time.monotonic() - last} s")
    last = time.monotonic()
    node.reply(message, echo=body["echo"])
