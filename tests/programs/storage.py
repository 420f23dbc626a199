"""Generates ids. The argument names the function that stores the last one."""

import contextlib, ctypes, mmap, os, sys

import quick_json as json


def sync_directory(name="."):
    directory = os.open(name, os.O_RDONLY)
    while not succeeds(directory):
        pass
    os.close(directory)


def succeeds(file):
    try:
        os.fsync(file)
        return True
    except OSError:
        return False


def create(name, flags=0):
    return os.open(name, os.O_RDWR | os.O_CREAT | flags)


# Durable.


def rename_open_file(record):
    with open("new", "wb", 0) as file:
        file.write(record)
        os.fsync(file)
        os.rename("new", "log")
        file.write(b"\n")
    sync_directory()


def rename_directory(record):
    os.makedirs("new", exist_ok=True)
    with open("new/log", "wb", 0) as file:
        file.write(record)
        os.fsync(file)
    sync_directory("new")
    os.rename("new", str(last))
    sync_directory()


def dsync(record):
    with open(create("log", os.O_APPEND | os.O_DSYNC), "wb", 0) as file:
        file.write(record)


def msync(record, name="log"):
    with open(create(name), "wb") as file:
        file.truncate(offset() + len(record))
        with mmap.mmap(file.fileno(), 0) as memory:
            memory[offset() :] = record
            memory.flush()


def copy(record):
    with open("source", "w+b", 0) as source:
        source.write(record)
        os.copy_file_range(source.fileno(), log, len(record), 0, offset())
    os.fsync(log)


def redirect(record):
    os.dup2(log, 2)
    os.lseek(2, offset(), os.SEEK_SET)
    os.write(2, record)
    os.fsync(log)


def vectors(record):
    os.pwritev(log, [record[:-2], record[-2:]], offset())
    os.fdatasync(log)


def sync_everything(record):
    os.pwrite(log, record, offset())
    os.sync()


def unlinked(record):
    with open("scratch", "wb", 0) as file:
        os.remove("scratch")
        file.write(record)
        os.fsync(file)
    vectors(record)


def write_again(record):
    while True:
        with contextlib.suppress(OSError):
            if os.pwrite(log, record, offset()) == len(record):
                return os.fsync(log)


def dsync_redirect(record):
    os.dup2(create("log", os.O_APPEND | os.O_DSYNC), 2)
    os.write(2, record)


def overflow(record):
    """Expects that the disk has no room for a megabyte."""
    with contextlib.suppress(OSError):
        with open("large", "wb") as file:
            file.write(bytes(1 << 20))
        sys.exit("the write did not fail")
    os.remove("large")
    vectors(record)


def exit_later(record):
    write_again(record)
    assert last < 200


# Not durable.


def sync_again(record):
    os.pwrite(log, record, offset())
    while not succeeds(log):
        pass


def sync_file_range(record):
    os.pwrite(log, record, offset())
    ctypes.CDLL(None).sync_file_range(log, ctypes.c_int64(0), ctypes.c_int64(0), 7)


def dsync_elsewhere(record):
    os.pwrite(log, record, offset())
    with open(create("other", os.O_DSYNC), "wb", 0) as file:
        file.write(b"x")


def msync_elsewhere(record):
    os.pwrite(log, record, offset())
    msync(b"x", "other")


# Not supported.


def semaphore(_):
    if ctypes.CDLL(None).semget(0, 1, 0o600) < 0:
        sys.exit("no semaphore")


def offset():
    return 8 * last


log = create("log")
sync_directory()
logs = ["log"] + [f"{name}/log" for name in os.listdir() if name.isdigit()]
last = max([0] + [int(word) for name in logs for word in open(name).read().replace("\0", " ").split()])
for line in sys.stdin:
    question = json.loads(line)
    body = {"type": question["body"]["type"] + "_ok", "in_reply_to": question["body"]["msg_id"]}
    if body["type"] == "generate_ok":
        last += 1
        globals()[sys.argv[1]](b"%7d\n" % last)
        body["id"] = last
    print(json.dumps({"src": question["dest"], "dest": question["src"], "body": body}), flush=True)
