"""A server of registers that appends each update to a file and never syncs it. Its client is workloads_client.py."""
import _socket

import quick_json as json


def execute(operation):
    key = operation["key"]
    if operation["type"] == "read":
        return {"value": values.get(key)}
    if operation["type"] == "cas" and values.get(key) != operation["from"]:
        return {"fail": "another value"}
    values[key] = operation.get("value", operation.get("to"))
    print(json.dumps([key, values[key]]), file=journal, flush=True)
    return {}


journal = open("journal", "a+")
journal.seek(0)
values = dict(json.loads(line) for line in journal if line.startswith("[") and line.endswith("]\n"))
listener = _socket.socket()
listener.setsockopt(_socket.SOL_SOCKET, _socket.SO_REUSEADDR, 1)
listener.bind(("", 7000))
listener.listen()
while True:
    connection = _socket.socket(fileno=listener._accept()[0])
    if request := connection.recv(65536):
        connection.sendall(json.dumps(execute(json.loads(request.decode()))).encode() + b"\n")
    connection.close()
