"""Runs tests from CPython's own suite, the same way on Linux and under elara. cpython.rs reads its standard error.

    cpython.py list MODULE...    prints "@test NAME" for each test of these modules
    cpython.py native NAME...    prints "@begin NAME", the output of the test, and "@end VERDICT", for each
    cpython.py node NAME...      the same as a node of elara

Each test runs in a fork, so that it leaves no signal handler, thread or timer to the next one.
"""

import json
import os
import select
import signal
import sys
import tempfile
import unittest

from test import support

# More than the timeouts with which most of these tests give up by themselves. Under elara, this is virtual time.
TEST_SECONDS_MAX = 45


def report(line):
    os.write(2, f"\n{line}\n".encode())


def tests_of(suite):
    for test in suite:
        yield from tests_of(test) if isinstance(test, unittest.TestSuite) else [test]


def load(name):
    suite = unittest.defaultTestLoader.loadTestsFromName(name)
    assert not unittest.defaultTestLoader.errors, unittest.defaultTestLoader.errors
    return suite


def answer_init():
    init = json.loads(sys.stdin.readline())
    body = {"type": "init_ok", "in_reply_to": init["body"]["msg_id"]}
    print(json.dumps({"src": init["dest"], "dest": init["src"], "body": body}), flush=True)


def run_here(suite, folder):
    """Runs a test in a new folder, which also takes its temporary files. Returns its verdict."""
    os.mkdir(folder)
    os.chdir(folder)
    tempfile.tempdir = os.environ["TMPDIR"] = os.getcwd()
    result = unittest.TestResult()
    suite.run(result)
    for _, explanation in result.errors + result.failures + result.skipped:
        report(explanation)
    return "failed" if not result.wasSuccessful() else "skipped" if result.skipped else "passed"


def run_in_fork(suite, folder):
    reader, writer = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            os.close(reader)
            os.setpgid(0, 0)
            os.write(writer, run_here(suite, folder).encode())
        finally:
            os._exit(0)
    os.close(writer)
    if not select.select([reader], [], [], TEST_SECONDS_MAX)[0]:
        return "blocked"
    verdict = os.read(reader, 16).decode()
    os.close(reader)
    code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    return verdict or f"ended with {signal.Signals(-code).name if code < 0 else code}"


def main(mode, *names):
    assert os.geteuid() != 0, "as root, some of these tests set the real clock and the host name"
    if sys.version_info[:2] != (3, 11):
        sys.exit(f"differences.txt is for the tests of Python 3.11, but this is {sys.version}")
    # Without resources, the tests that need the internet or much time skip themselves.
    support.use_resources = []
    support.verbose = 0
    if mode == "list":
        for name in names:
            for test in tests_of(load(name)):
                report(f"@test {test.id()}")
        return
    if mode == "node":
        answer_init()
        # At the end of a run, elara starts a program again that has ended.
        if os.path.exists("started"):
            return
        os.mkdir("started")
    # Under elara, standard input and output carry messages.
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    for index, name in enumerate(names):
        report(f"@begin {name}")
        try:
            verdict = run_in_fork(load(name), str(index))
        except unittest.SkipTest as reason:
            report(f"its module is skipped: {reason}")
            verdict = "skipped"
        report(f"@end {verdict}")
        # A blocked test would go on beside the next one.
        if verdict == "blocked":
            return


if __name__ == "__main__":
    main(*sys.argv[1:])
