"""Generates ids. The first argument names where the last one is kept; the second is a real folder with `count` and `old`."""

import mmap, os, stat, sys

import quick_json as json

place, folder = sys.argv[1:]


def sync_directory(name):
    directory = os.open(name, os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)


def create(name):
    file = os.open(name, os.O_RDWR | os.O_CREAT)
    sync_directory(os.path.dirname(name) or ".")
    return file


def synced(file):
    def store(record):
        os.pwrite(file, record, 0)
        os.fsync(file)

    return os.pread(file, 8, 0), store


def real_file():
    """The copy of a real file needs no sync of its folder, and a removed one stays away."""
    os.chdir(folder)
    file = os.open("count", os.O_RDWR)
    assert os.pread(file, 4, 512) == b"tail"
    if int(os.pread(file, 8, 0)) > 0:
        assert os.listdir() == ["count"], os.listdir()
    elif os.path.exists("old"):
        os.remove("old")
        sync_directory(".")
    return synced(file)


def links():
    """Only the new folder must be synced into its parent, which the real machine has."""
    os.makedirs("/var/lib/ids", exist_ok=True)
    sync_directory("/var/lib")
    os.chdir("/var/lib/ids")
    if not os.path.lexists(b"\xff%"):
        os.chmod(create("first"), 0o640)
        if not os.path.exists("second"):
            os.link("first", "second")
            sync_directory(".")
        os.symlink("second", b"\xff%")
        sync_directory(".")
    status = os.stat(b"\xff%")
    assert (stat.S_IMODE(status.st_mode), status.st_nlink) == (0o640, 2), status
    assert os.path.samefile("first", b"\xff%")
    return synced(os.open(b"\xff%", os.O_RDWR))


def tmp():
    return synced(create("/tmp/elara-test-count"))


def mapping():
    """It never syncs its stores."""
    file = create("count")
    os.ftruncate(file, 1 << 30)
    os.fsync(file)
    memory = mmap.mmap(file, 0)

    def store(record):
        memory[-8:] = record

    return memory[-8:], store


record, store = globals()[place]()
last = int(record.strip(b"\0") or 0)
for line in sys.stdin:
    question = json.loads(line)
    body = {"type": question["body"]["type"] + "_ok", "in_reply_to": question["body"]["msg_id"]}
    if body["type"] == "generate_ok":
        last += 1
        store(b"%8d" % last)
        body["id"] = last
    print(json.dumps({"src": question["dest"], "dest": question["src"], "body": body}), flush=True)
