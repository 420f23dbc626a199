"""Runs operations on real ext4, cuts the file system off from its device, mounts it again, and prints what is left.

Each line of the input is one sequence, as `operations.rs` describes it; each line of the output is its state. The argument is an
empty folder. Run this with `unshare --mount`: then the kernel removes the mounts and the loop devices, however the program ends.
"""

import concurrent.futures
import ctypes
import fcntl
import itertools
import os
import struct
import subprocess
import sys
import time

# EXT4_IOC_SHUTDOWN stops all writing to the device. It commits the journal first, or does not.
SHUTDOWN, WITH_JOURNAL, WITHOUT_JOURNAL = 0x8004587D, 1, 2
# SYNC_FILE_RANGE_WAIT_BEFORE, _WRITE and _WAIT_AFTER.
WRITE_AND_WAIT = 7
# The sequences that run at a time. Some of them sleep.
WIDTH = 4
# Its sync commits the journal. It is no part of the state.
UNRELATED = "unrelated"
XATTR = "user.number"
UTIME_OMIT = (1 << 30) - 2
# The number of an operation is less than this, and so less than any usual mode or time.
NUMBER_LIMIT = 64

libc = ctypes.CDLL(None, use_errno=True)


def with_file(path, flags, act):
    file = os.open(path, flags)
    try:
        act(file)
    finally:
        os.close(file)


def succeed(result):
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def perform(root, number, name, arguments):
    """Performs one operation. A write fills its range with the number of the operation."""
    path, *others = [os.path.join(root, word) for word in arguments if not word.isdigit()] or [root]
    sizes = [int(word) for word in arguments if word.isdigit()]
    write = lambda file: os.pwrite(file, bytes([number]) * sizes[1], sizes[0])
    write_back = lambda file: succeed(libc.sync_file_range(file, *map(ctypes.c_int64, sizes), WRITE_AND_WAIT))
    shut_down = lambda mode: with_file(root, os.O_RDONLY, lambda file: fcntl.ioctl(file, SHUTDOWN, struct.pack("I", mode)))
    {
        "create": lambda: with_file(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, lambda file: None),
        "mkdir": lambda: os.mkdir(path),
        "write": lambda: with_file(path, os.O_WRONLY, write),
        "write-dsync": lambda: with_file(path, os.O_WRONLY | os.O_DSYNC, write),
        "write-sync": lambda: with_file(path, os.O_WRONLY | os.O_SYNC, write),
        "chmod": lambda: os.chmod(path, number),
        "set-time": lambda: succeed(libc.utimensat(0, path.encode(), struct.pack("4q", number, 0, 0, UTIME_OMIT), 0)),
        "set-xattr": lambda: os.setxattr(path, XATTR, bytes([number])),
        "tick": lambda: time.sleep(0.02),
        "rewrite": lambda: with_file(path, os.O_WRONLY | os.O_TRUNC, write),
        "truncate": lambda: os.truncate(path, sizes[0]),
        "allocate": lambda: with_file(path, os.O_WRONLY, lambda file: os.posix_fallocate(file, 0, sizes[0])),
        "rename": lambda: os.rename(path, others[0]),
        "link": lambda: os.link(path, others[0]),
        "remove": lambda: os.remove(path),
        "fsync": lambda: with_file(path, os.O_RDONLY, os.fsync),
        "fdatasync": lambda: with_file(path, os.O_RDONLY, os.fdatasync),
        "fsync-directory": lambda: with_file(path, os.O_RDONLY, os.fsync),
        "syncfs": lambda: with_file(root, os.O_RDONLY, lambda file: succeed(libc.syncfs(file))),
        "write-back": lambda: with_file(path, os.O_WRONLY, write_back),
        "commit": lambda: with_file(os.path.join(root, f"{UNRELATED}{number}"), os.O_CREAT | os.O_WRONLY, os.fsync),
        "wait": lambda: time.sleep(sizes[0]),
        "fail": lambda: shut_down(WITHOUT_JOURNAL),
        "commit-and-fail": lambda: shut_down(WITH_JOURNAL),
    }[name]()


def attributes(root, path):
    """An entry such as `d/a@5,0,7` if operations have set the mode, the time of access or the extended attribute."""
    status = os.stat(path)
    extended = os.getxattr(path, XATTR)[0] if XATTR in os.listxattr(path) else 0
    numbers = [value if value < NUMBER_LIMIT else 0 for value in (status.st_mode & 0o777, int(status.st_atime), extended)]
    return [f"{os.path.relpath(path, root)}@{','.join(map(str, numbers))}"] if any(numbers) else []


def state(root):
    """The directories as `d/`, and the files as `d/a=3x4096,0x10`: runs of equal bytes."""
    entries = []
    for folder, folders, files in os.walk(root):
        entries += [os.path.relpath(os.path.join(folder, name), root) + "/" for name in folders if name != "lost+found"]
        entries += [entry for name in folders + files for entry in attributes(root, os.path.join(folder, name))]
        for path in (os.path.join(folder, name) for name in files if not name.startswith(UNRELATED)):
            with open(path, "rb") as file:
                runs = [f"{byte}x{len(list(run))}" for byte, run in itertools.groupby(file.read())]
            entries.append(f"{os.path.relpath(path, root)}={','.join(runs)}")
    return " ".join(sorted(entries))


def run(*command):
    subprocess.run(command, check=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)


def left_by(index, sequence):
    root = os.path.join(sys.argv[1], str(index))
    image = root + ".image"
    os.mkdir(root)
    # The type `default` has the layout of a large disk, with blocks of 4,096 bytes.
    run("mkfs.ext4", "-q", "-T", "default", "-b", "4096", image, "16M")
    run("mount", "-o", "loop", image, root)
    for number, operation in enumerate(sequence.split("; "), 1):
        name, *arguments = operation.split()
        perform(root, number, name, arguments)
    run("umount", root)
    run("mount", "-o", "loop,noatime", image, root)
    left = state(root)
    run("umount", root)
    os.remove(image)
    return left


with concurrent.futures.ThreadPoolExecutor(WIDTH) as pool:
    for line in pool.map(left_by, itertools.count(), sys.stdin.read().splitlines()):
        print(line)
