"""Echoes. Its argument names what its threads or children do first."""
import os
import sys
import threading

import node


def race():
    """Prints the order in which two threads make their calls."""
    order = []

    def work(letter):
        for _ in range(20):
            os.stat(".")
            order.append(letter)

    threads = [threading.Thread(target=work, args=[letter]) for letter in "ab"]
    [thread.start() for thread in threads]
    [thread.join() for thread in threads]
    print("order", "".join(order), file=sys.stderr, flush=True)


def spin():
    """Waits for another thread in a loop without a system call."""
    flags = []
    threading.Timer(0.1, flags.append, [True]).start()
    while not flags:
        pass


def stay_busy():
    """One thread never rests, and each of its calls has a result."""

    def work(null=os.open(os.devnull, os.O_WRONLY)):
        while True:
            os.write(null, b"again")

    threading.Thread(target=work, daemon=True).start()


def start_too_many_threads():
    threading.stack_size(1 << 16)
    for _ in range(2000):
        threading.Thread(target=threading.Event().wait, daemon=True).start()


def use_too_much_memory():
    [b"x" * 2**26 for _ in range(96)]
    sys.exit("6 GiB were granted")


globals()[sys.argv[1]]()
for request, body in node.messages():
    node.reply(request, echo=body["echo"])
