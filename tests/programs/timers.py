"""An echo that first checks a timer descriptor."""

import ctypes
import json
import os
import select
import struct
import sys
import time

libc = ctypes.CDLL(None)
timer = libc.timerfd_create(time.CLOCK_MONOTONIC, 0)


def arm(after_ms, every_ms):
    assert libc.timerfd_settime(timer, 0, struct.pack("4q", 0, every_ms * 10**6, 0, after_ms * 10**6), None) == 0


def expirations():
    return struct.unpack("Q", os.read(timer, 8))[0]


start = time.monotonic()
arm(100, 20)
assert expirations() == 1 and 0.1 <= time.monotonic() - start < 0.101
for _ in range(2):
    time.sleep(0.035)
assert expirations() == 3
poller = select.epoll()
poller.register(timer, select.EPOLLIN)
assert poller.poll() and 0.18 <= time.monotonic() - start < 0.181
arm(0, 0)
assert not poller.poll(0.1)

for line in sys.stdin:
    question = json.loads(line)
    body = question["body"]
    answer = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"], "echo": body.get("echo")}
    print(json.dumps({"src": question["dest"], "dest": question["src"], "body": answer}), flush=True)
