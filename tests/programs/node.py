"""The part of Maelstrom's protocol that the test nodes share. The arguments of a node name its bugs and variants."""
import sys

import quick_json as json

name, names = None, []


def has(argument):
    return argument in sys.argv[1:]


def peers():
    return [other for other in names if other != name]


def send(destination, **body):
    print(json.dumps({"src": name, "dest": destination, "body": body}), flush=True)


def reply(request, **fields):
    fields.setdefault("type", request["body"]["type"] + "_ok")
    send(request["src"], in_reply_to=request["body"]["msg_id"], **fields)


def messages():
    """Answers `init`, and yields each later message with its body."""
    global name, names
    for line in sys.stdin:
        message = json.loads(line)
        body = message["body"]
        if body["type"] == "init":
            name, names = body["node_id"], body["node_ids"]
            reply(message)
        else:
            yield message, body
