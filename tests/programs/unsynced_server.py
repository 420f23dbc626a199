"""A store that appends its updates to a file, and never syncs. Its client is workloads_client.py.

With the variable LATE, it writes and syncs each update a second after its acknowledgement.
"""
import _socket, os

import quick_json as json

def execute(op):
    if op["type"] == "read":
        return {"value": data.get(op["key"])}
    if op["type"] == "write":
        data[op["key"]] = op["value"]
        return {}
    for step in op["txn"]:
        function, key, value = step
        if function == "append":
            data[key] = data.get(key, []) + [value]
        else:
            step[2] = data.get(key)
    return {"txn": op["txn"]}

data, log = {}, open("store.log", "ab+", buffering=0)
log.seek(0)
for line in log.read().split(b"\0")[0].split(b"\n")[:-1]:
    execute(json.loads(line.decode()))
listener = _socket.socket()
listener.bind(("", 7000))
listener.listen()
print("I lead", flush=True)
while True:
    client = _socket.socket(fileno=listener._accept()[0])
    if line := client.recv(65536):
        if b'"read"' not in line and "LATE" in os.environ:
            import threading
            threading.Timer(1, lambda line: (log.write(line), os.fsync(log)), [line]).start()
        elif b'"read"' not in line:
            log.write(line)
        client.sendall(json.dumps(execute(json.loads(line.decode()))).encode() + b"\n")
    client.close()
