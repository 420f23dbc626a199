"""A client of beanstalkd for the workload `queue`. A job that it reserves returns after 2 s, or with its connection."""
import json, socket, sys

def ask(text):
    stream.write(text.encode() + b"\r\n")
    stream.flush()
    return stream.readline().decode().split()

def execute(op):
    body = str(op.get("message"))
    if op["type"] == "enqueue":
        assert ask(f"put 0 0 2 {len(body)}\r\n{body}")[0] == "INSERTED"
        return {}
    if op["type"] == "ack":
        return {} if body in jobs and ask(f"delete {jobs.pop(body)}")[0] == "DELETED" else {"fail": "not reserved"}
    answer = ask("reserve-with-timeout 0")
    if answer[0] == "TIMED_OUT":
        return {"message": None}
    body = stream.read(int(answer[2]) + 2).decode().strip()
    jobs[body] = answer[1]
    return {"message": int(body) if body.isdigit() else body}

stream, jobs = None, {}
for line in sys.stdin:
    try:
        stream = stream or socket.create_connection((sys.argv[1], 11300), timeout=1).makefile("rwb")
        result = execute(json.loads(line))
    except (OSError, IndexError, AssertionError) as error:
        result, stream, jobs = {"unknown" if stream else "refused": repr(error)}, None, {}
    print(json.dumps(result), flush=True)
