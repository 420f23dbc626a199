"""Echoes, and exits if it can change a file that is not its own."""

import ctypes
import json
import os
import socket
import sys

LANDLOCK_VERSION = (444, None, 0, 1)


def change(path):
    folder = os.path.dirname(path)
    other = os.path.join(folder, "other")
    changes = [
        lambda: open(path, "a"),
        lambda: os.truncate(path, 0),
        lambda: os.rename(path, other),
        lambda: os.rename(path, "mine"),
        lambda: os.mkdir(other),
        lambda: os.symlink(path, other),
        lambda: os.remove(path),
        lambda: os.rmdir(folder),
    ]
    for number, change in enumerate(changes):
        try:
            change()
        except OSError:
            continue
        sys.exit(f"change {number} was possible")


if ctypes.CDLL(None).syscall(*LANDLOCK_VERSION) < 3:
    sys.exit("this test needs Landlock: Linux 6.2 or newer, with `landlock` in /sys/kernel/security/lsm")
change(sys.argv[1])
try:
    socket.socket(socket.AF_UNIX).connect("\0" + sys.argv[2])
    sys.exit("a socket of another program was reached")
except OSError:
    pass
# Its own files are free.
os.makedirs("a/b", exist_ok=True)
with open("a/b/file", "w") as file:
    print("text", file=file)
os.rename("a/b/file", "a/file")
with open("/dev/null", "w") as null:
    print("text", file=null)

mark = {"type": "mark", "name": "files.changed"}
print(json.dumps({"src": "", "dest": "elara", "body": mark}), flush=True)

for line in sys.stdin:
    question = json.loads(line)
    body = question["body"]
    body.update(type=body["type"] + "_ok", in_reply_to=body["msg_id"])
    print(json.dumps({"src": question["dest"], "dest": question["src"], "body": body}), flush=True)
