"""Transactions on lists. With the addresses of all nodes, it sets the cluster up."""
import contextlib, json, struct, sys
from wire import ADD, ASSIGN, EXECUTE, OPEN, QUERY, call, connect, leader

def open_database():
    link = connect(leader(connect(sys.argv[1])) or sys.argv[1])
    call(link, OPEN, "db", 0, "")
    return link

if link := sys.argv[2:] and open_database():
    for number, address in enumerate(sys.argv[3:], 2):
        with contextlib.suppress(OSError):  # An earlier attempt may have added it.
            call(link, ADD, number, address)
        call(link, ASSIGN, number, 0)
    call(link, EXECUTE, 0, "create table lists (key integer primary key, items text); insert into lists values (-1, 0)")
for line in sys.stdin:
    steps, outcome = json.loads(line)["txn"], "refused"
    try:
        link = link or open_database()
        # A deposed leader may answer reads, so each transaction writes.
        call(link, EXECUTE, 0, "begin immediate; update lists set items = items + 1 where key = -1")
        for step in steps:
            if step[0] == "append":
                row = f"({step[1]}, ' {step[2]}')"
                call(link, EXECUTE, 0, f"insert into lists values {row} on conflict do update set items = items || excluded.items")
            else:
                rows = call(link, QUERY, 0, f"select items from lists where key = {step[1]}")
                step[2] = list(map(int, rows[16:-8].rstrip(b"\0").split()))
        outcome = "unknown"
        call(link, EXECUTE, 0, "commit")
        result = {"txn": steps}
    except (OSError, struct.error) as error:
        result, link = {outcome: str(error)}, None
    print(json.dumps(result), flush=True)
