#!/usr/bin/env python3
"""Compares the metrics of random runs with those that follow from their `--history`.

Usage: ELARA=target/release/elara tests/long/metrics.py FIRST_SEED LAST_SEED

It uses the plainest definitions: an outage is the gap between two successes, and a percentile is an
element of a sorted list. From a report it takes only the time at which the load ends.
"""

import json
import os
import random
import subprocess
import sys
import tempfile
from collections import namedtuple
from pathlib import Path

Operation = namedtuple("Operation", "client function due end is_ok is_refused invoked")
TIMEOUT_NS = 500_000_000
# As in Jepsen, a process whose outcome is unknown is renumbered by the count of all clients.
ADMINISTRATORS = 1


def random_scenario(seed):
    """The clients are busy, and the first fault stops all service for longer than they pause."""
    draw = random.Random(seed)

    def millis(least, most):
        return f"{draw.randint(least, most)}ms"

    faults = [{"at": millis(1500, 2000), "power-failure": "all", "restart": millis(400, 1500)}]
    for _ in range(draw.randint(0, 3)):
        length = millis(50, 2500)
        fault = draw.choice([
            {"crash": "any", "restart": length},
            {"pause": "majority", "for": length},
            {"partition": "random-sides", "for": length},
            {"disk": {"nodes": "all", "slower": 20}, "for": length},
        ])
        faults.append({"at": millis(2000, 5000), **fault})
    pace = draw.choice([{"think": millis(5, 30)}, {"rate": draw.randint(30, 60)}])
    return {
        "elara": 1, "name": "random", "seed": seed,
        "system": {"kind": draw.choice(["raft-kv", "paxos-kv"])},
        "cluster": {"nodes": draw.choice([3, 5])},
        "network": {"delay": {"uniform": ["0.2ms", millis(1, 3)]}},
        "disk": {"sync": {"exponential": "1ms"}},
        "workload": {"clients": [{"count": draw.randint(2, 5)}], "timeout": f"{TIMEOUT_NS}ns", **pace},
        "faults": faults, "duration": "10s",
    }


def operations(lines, clients, load_end):
    """Those that were invoked before the end of the load, in the order of their ends."""
    invocations = {}
    for event in map(json.loads, lines):
        process = event["process"]
        if event["type"] == "invoke":
            invocations[process] = event
        elif (first := invocations.pop(process, None)) and first["time"] < load_end:
            due = first.get("due", first["time"])
            client = process % (clients + ADMINISTRATORS)
            is_ok, is_refused = event["type"] == "ok", event["type"] == "fail"
            yield Operation(client, event["f"], due, event["time"], is_ok, is_refused, first["time"])


def availability(history, has_rate):
    up, total, last_end = 0, 0, {}
    for client, _, due, end, is_ok, *_ in history:
        time = 1 if has_rate else end - last_end.get(client, due)
        last_end[client] = end
        total += time
        up += time * (is_ok and end - due <= TIMEOUT_NS)
    return up / total


def outage(history, start, load_end):
    successes = [operation.end for operation in history if operation.is_ok and start <= operation.end < load_end]
    begin, end = max(zip(successes, successes[1:]), key=lambda gap: gap[1] - gap[0])
    return {"from-ns": begin, "length-ns": end - begin}


def outage_of(function, history, start, load_end):
    """All clients may be stuck in other operations. So a gap counts in full only if somebody has waited for half of it."""
    own = [operation for operation in history if operation.function == function and start <= operation.end]
    spans, end, asked = [], None, load_end
    for operation in reversed(own):
        if operation.is_ok and operation.end < load_end:
            if end:
                begin = operation.end if 2 * (end - asked) >= end - operation.end else asked
                spans.append({"from-ns": begin, "length-ns": end - begin})
            end = operation.end
        asked = min(asked, operation.invoked)
    return max([*spans, outage(history, start, load_end)], key=lambda span: span["length-ns"])


def latencies(measured, has_rate):
    """Each with its function. At a fixed rate, a failure lasts until its client's next success. For a write, that
    must be a write."""
    next_success = {}
    for client, function, due, end, is_ok, *_ in reversed(measured):
        if is_ok:
            next_success[client, function] = next_success[client, "read"] = end
        if is_ok or has_rate:
            yield function, next_success[client, function] - due


def percentile_error(reported, values):
    values = sorted(values)
    assert (reported["count"], reported["max"]) == (len(values), values[-1]), (reported, len(values), values[-1])
    error = max(abs(reported[f"p{rank}"] / values[(len(values) * rank - 1) // 100] - 1) for rank in (50, 99))
    assert error <= 0.002, error
    return error


def compare(report, history, load_end, has_rate):
    """Returns the greatest relative error of a percentile."""
    writes = [operation for operation in history if operation.function == "write"]
    start, written = (min(operation.end for operation in some if operation.is_ok) for some in (history, writes))
    if 2 * (written - min(operation.invoked for operation in writes)) >= written - start:
        start = written
    measured = [operation for operation in history if operation.due >= start]

    expected = {
        "measured": {"from-ns": start, "length-ns": load_end - start},
        "measured-operations": len(measured),
        "refused-writes": sum(operation.is_refused for operation in writes if operation.due >= start),
        "longest-outage": outage(history, start, load_end),
        "longest-write-outage": outage_of("write", history, start, load_end),
    }
    for key, value in expected.items():
        assert report[key] == value, (key, report[key], value)
    assert abs(report["availability"] - availability(measured, has_rate)) < 1e-4
    seconds = (min(history[-1].end, load_end) - start) / 1e9
    assert abs(report["throughput"] - sum(operation.is_ok for operation in measured) / seconds) < 1e-3

    waits = list(latencies(measured, has_rate))
    errors = [percentile_error(report["latency-ns"], [wait for _, wait in waits])]
    for name in "read", "write":
        reported = report["functions"][name]
        own = outage_of(name, history, start, load_end)
        assert reported["longest-outage"] == own, (name, reported, own)
        errors.append(percentile_error(reported["latency-ns"], [wait for function, wait in waits if function == name]))
    return max(errors)


def check(scenario, folder):
    file, lines = folder / "random.json", folder / "history.jsonl"
    file.write_text(json.dumps(scenario))
    command = [os.environ["ELARA"], "run", file, "--history", lines, "--format", "json"]
    ended = subprocess.run(command, capture_output=True, text=True)
    try:
        report, workload = json.loads(ended.stdout), scenario["workload"]
        load_end = report["measured"]["from-ns"] + report["measured"]["length-ns"]
        history = operations(lines.read_text().splitlines(), workload["clients"][0]["count"], load_end)
        return compare(report, list(history), load_end, "rate" in workload)
    except Exception:
        print(json.dumps(scenario), ended.stderr, file=sys.stderr)
        raise


seeds = range(int(sys.argv[1]), int(sys.argv[2]) + 1)
with tempfile.TemporaryDirectory() as temporary:
    worst = max(check(random_scenario(seed), Path(temporary)) for seed in seeds)
print(f"{len(seeds)} runs: equal windows, counts, outages, throughput and availability, and percentiles within {worst:.2%}")
