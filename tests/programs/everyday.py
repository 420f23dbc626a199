"""Echoes, after it has done something that ordinary programs do. Its argument names one of the functions here."""
import mmap
import os
import socket
import subprocess
import sys
import time

import node


def end_a_child():
    child = subprocess.Popen(["cat"], stdin=subprocess.PIPE)
    time.sleep(0.1)
    child.terminate()
    assert child.wait() == -15


def give_up_on_a_child():
    silent, _ = os.pipe()
    try:
        subprocess.run(["cat"], stdin=silent, timeout=0.2)
    except subprocess.TimeoutExpired:
        return
    sys.exit("the child has ended by itself")


def write_with_asyncio():
    import asyncio

    async def connect():
        await asyncio.get_running_loop().connect_write_pipe(asyncio.Protocol, open(os.dup(1), "wb"))

    asyncio.run(connect())


def share_a_lock():
    import multiprocessing

    lock = multiprocessing.Lock()
    lock.acquire()
    child = multiprocessing.get_context("fork").Process(target=lock.release)
    child.start()
    assert lock.acquire(timeout=1)
    child.join()


def look_up_its_name():
    name = socket.gethostname()
    assert socket.gethostbyname(name) == {"n0": "10.0.0.1", "n1": "10.0.0.2"}[name]


def log_to_tmp():
    """Both nodes use the same path, and each has its own file."""
    with open("/tmp/elara-everyday.log", "x") as log:
        log.write("started\n")


def send_a_megabyte():
    data = bytes(range(250)) * 4000
    if socket.gethostname() == "n0":
        peer, _ = socket.create_server(("", 7000)).accept()
        assert peer.makefile("rb").read() == data
    else:
        time.sleep(0.1)
        with socket.create_connection(("n0", 7000)) as peer:
            peer.sendall(data)


def map_a_large_file():
    global view
    file = os.open("database", os.O_RDWR | os.O_CREAT)
    os.ftruncate(file, 2**30)
    view = mmap.mmap(file, 0, mmap.MAP_SHARED, mmap.PROT_READ)
    assert view[2**29] == 0


def read_a_file():
    """It is read again for each request."""
    with open("settings", "w") as file:
        file.write("kept")
    os.sync()


globals()[sys.argv[1]]()
for message, body in node.messages():
    if node.has("read_a_file"):
        try:
            assert open("settings").read() == "kept"
        except OSError as error:
            node.send("elara", type="cover", name=f"read.error-{error.errno}")
    node.reply(message, echo=body["echo"])
