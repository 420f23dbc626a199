"""An element is a job that stays in the queue. A read puts a job to learn the highest id, deletes it, and peeks at all others."""
import json, socket, sys

def execute(request, stream):
    def ask(text):
        stream.write(text.encode() + b"\r\n")
        stream.flush()
        return stream.readline().split()
    body = str(request.get("element", "probe" * 100))
    status, job = ask(f"put 0 0 60 {len(body)}\r\n{body}")
    assert status == b"INSERTED"
    if request["type"] == "add":
        return {}
    assert ask(f"delete {int(job)}") == [b"DELETED"]
    stream.write(b"".join(b"peek %d\r\n" % earlier for earlier in range(1, int(job))))
    stream.flush()
    found = (stream.readline().split() for _ in range(1, int(job)))
    bodies = [stream.read(int(words[2]) + 2).strip() for words in found if words[0] == b"FOUND"]
    return {"value": [int(body) for body in bodies if body.isdigit()]}

for line in sys.stdin:
    try:
        with socket.create_connection((sys.argv[1], 11300), timeout=2) as connection:
            result = execute(json.loads(line), connection.makefile("rwb"))
    except (OSError, ValueError, IndexError, AssertionError) as error:
        result = {"unknown": repr(error)}
    print(json.dumps(result), flush=True)
