"""Runs a command under a seccomp filter, as a container does: forbid.py PROFILE COMMAND...

docker: what Docker's default profile forbids without added capabilities, as far as a tracer or a sandbox might use it.
no-ptrace: the same, and `ptrace`, as Docker did before version 19.03.
no-seccomp: the same as docker, and `seccomp`, which valgrind and QEMU's user mode lack.
"""

import ctypes
import errno
import os
import platform
import struct
import sys

# The numbers on x86-64 and on arm64.
FORBIDDEN = {
    "bpf": (321, 280),
    "io_uring_setup": (425, 425),
    "kcmp": (312, 272),
    "mount": (165, 40),
    "perf_event_open": (298, 241),
    "pidfd_getfd": (438, 438),
    "pivot_root": (155, 41),
    "process_madvise": (440, 440),
    "setns": (308, 268),
    "unshare": (272, 97),
    "userfaultfd": (323, 282),
}
PTRACE, CLONE, CLONE3, PERSONALITY = (101, 117), (56, 220), (435, 435), (135, 92)
SECCOMP = (317, 277)
NAMESPACES, ADDR_NO_RANDOMIZE, QUERY = 0x7E02_0000, 0x0004_0000, 0xFFFF_FFFF

LOAD_WORD, JUMP_IF_EQUAL, JUMP_IF_ANY_BIT, RETURN = 0x20, 0x15, 0x45, 0x06
NUMBER_AT, FIRST_ARGUMENT_AT = 0, 16
RET_ERRNO, RET_ALLOW = 0x0005_0000, 0x7FFF_0000
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, MODE_FILTER = 22, 38, 2


def rule(numbers, error=errno.EPERM, bits=None):
    """The steps that fail a call; with `bits`, only if its first argument has one of them."""
    then = [(RETURN, 0, 0, RET_ERRNO | error)]
    if bits:
        then = [(LOAD_WORD, 0, 0, FIRST_ARGUMENT_AT), (JUMP_IF_EQUAL, 2, 0, QUERY), (JUMP_IF_ANY_BIT, 0, 1, bits), *then]
    return [(LOAD_WORD, 0, 0, NUMBER_AT), (JUMP_IF_EQUAL, 0, len(then), numbers[platform.machine() == "aarch64"]), *then]


calls = [*FORBIDDEN.values(), *{"docker": [], "no-ptrace": [PTRACE], "no-seccomp": [SECCOMP]}[sys.argv[1]]]
steps = [step for call in calls for step in rule(call)]
steps += rule(CLONE3, errno.ENOSYS) + rule(CLONE, bits=NAMESPACES) + rule(PERSONALITY, bits=ADDR_NO_RANDOMIZE)
steps.append((RETURN, 0, 0, RET_ALLOW))
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
program = struct.pack("HP", len(steps), ctypes.addressof(code))
libc = ctypes.CDLL(None)
assert libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
assert libc.prctl(PR_SET_SECCOMP, MODE_FILTER, program, 0, 0) == 0
os.execv(sys.argv[2], sys.argv[2:])
