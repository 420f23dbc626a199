"""A key is an item that expires after an hour."""
import json, socket, sys

def execute(request, stream):
    def ask(text):
        stream.write(text.encode() + b"\r\n")
        stream.flush()
        return stream.readline().split()
    def store(command, value, version=""):
        return ask(f"{command} {request['key']} 0 3600 {len(str(value))} {version}\r\n{value}")[0]
    if request["type"] == "write":
        return {} if store("set", request["value"]) == b"STORED" else {"unknown": "not stored"}
    header, value = ask(f"gets {request['key']}"), None
    if header[0] == b"VALUE":
        value, _end = int(stream.readline()), stream.readline()
    if request["type"] == "read":
        return {"value": value}
    if value != request["from"]:
        return {"fail": "another value"}
    return {} if store("cas", request["to"], int(header[4])) == b"STORED" else {"refused": "a write came between"}

for line in sys.stdin:
    try:
        with socket.create_connection((sys.argv[1], 11211), timeout=2) as connection:
            result = execute(json.loads(line), connection.makefile("rwb"))
    except (OSError, IndexError) as error:
        result = {"unknown": repr(error)}
    print(json.dumps(result), flush=True)
