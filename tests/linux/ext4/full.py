"""Prints the results of calls on a disk that has room for one more block.

With the argument `fill`, it first brings a real disk to that point.
"""
import errno
import os
import sys

old, new, other, filler = (os.open(it, os.O_RDWR | os.O_CREAT) for it in ["old", "new", "other", "filler"])
os.write(old, bytes(100))

if sys.argv[1:] == ["fill"]:
    os.write(other, bytes(4096))
    # A sync gives back the blocks that were only reserved.
    for _ in range(3):
        try:
            while True:
                os.write(filler, bytes(4096))
        except OSError:
            os.fsync(filler)
    os.ftruncate(other, 0)
    os.fsync(other)

for name, call in {
    "write": lambda: os.write(new, bytes(6000)),
    "rest": lambda: os.write(new, bytes(1904)),
    "again": lambda: os.write(new, bytes(1)),
    "length": lambda: os.fstat(new).st_size,
    "other file": lambda: os.pwrite(other, bytes(1), 0),
    "overwrite": lambda: os.pwrite(old, bytes(50), 0),
    "sync": lambda: os.fsync(new),
    "create": lambda: open("empty", "w").close(),
    "rename": lambda: os.rename("new", "renamed"),
    "append in a block": lambda: os.write(old, bytes(1)),
    "hole": lambda: os.ftruncate(old, 20000),
    "mkdir": lambda: os.mkdir("folder"),
    "shorten": lambda: os.ftruncate(new, 0) or os.fsync(new),
    "freed block": lambda: os.pwrite(other, bytes(1), 0),
}.items():
    try:
        result = call()
    except OSError as error:
        result = errno.errorcode[error.errno]
    print(f"{name}: {result}", flush=True)
