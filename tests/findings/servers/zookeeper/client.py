"""Optimistic transactions on lists: one `multi` checks the versions that were read, and writes."""
import json, sys
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException

server = KazooClient(sys.argv[1], connection_retry={"max_tries": -1, "max_delay": 0.3})
server.start(timeout=300)

def execute(steps):
    multi, lists = server.transaction(), {}
    for step in steps:
        if (path := f"/{step[1]}") not in lists:
            data, stat = server.get(path) if server.exists(path) else (b"[]", None)
            multi.check(path, stat.version) if stat else multi.create(path, data)
            lists[path] = json.loads(data)
        if step[0] == "append":
            lists[path] = lists[path] + [step[2]]
            multi.set_data(path, json.dumps(lists[path]).encode())
        else:
            step[2] = lists[path]
    return {"fail": "a conflict"} if any(isinstance(it, Exception) for it in multi.commit()) else {"txn": steps}

for line in sys.stdin:
    try:
        result = execute(json.loads(line)["txn"]) if server.connected else {"refused": "not connected"}
    except KazooException as error:
        result = {"unknown": repr(error)}
    print(json.dumps(result), flush=True)
