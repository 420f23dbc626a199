"""Hands out ids, and saves the last one in another thread without waiting for that.

Without an argument it is the server. With the name of the server it is a client of `unique-ids`.
"""
import os, queue, socket, sys, threading


def save(file, unsaved):
    while True:
        os.pwrite(file, b"%9d" % unsaved.get(), 0)


def serve():
    file, unsaved = os.open("last", os.O_RDWR | os.O_CREAT), queue.SimpleQueue()
    last = int(os.read(file, 9) or 0)
    threading.Thread(target=save, args=(file, unsaved)).start()
    door = socket.create_server(("", 7000))
    while True:
        with door.accept()[0] as peer:
            last += 1
            unsaved.put(last)
            # Usually this is more than enough time.
            threading.Event().wait(0.01)
            try:
                peer.sendall(b"%d" % last)
            except OSError:
                pass


def ask(server):
    for _ in sys.stdin:
        try:
            with socket.create_connection((server, 7000), 1) as link:
                print('{"id": %d}' % int(link.recv(9)), flush=True)
        except (OSError, ValueError):
            print('{"unknown": "no answer"}', flush=True)


ask(sys.argv[1]) if sys.argv[1:] else serve()
