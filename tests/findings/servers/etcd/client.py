"""Transactions through etcd's JSON gateway. Each element is a key, and a list is ordered by revision and step."""
import base64, json, socket, sys

def encode(text):
    return base64.b64encode(text.encode()).decode()

def request(index, kind, key, element):
    if kind == "append":
        return {"requestPut": {"key": encode(f"{key}/{index}/{element}")}}
    return {"requestRange": {"key": encode(f"{key}/"), "range_end": encode(f"{key}0")}}

def execute(steps):
    body = json.dumps({"success": [request(index, *step) for index, step in enumerate(steps)]})
    with socket.create_connection((sys.argv[1], 2379), timeout=2) as connection:
        connection.sendall(f"POST /v3/kv/txn HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        answer = json.loads(connection.makefile().read().partition("\n\n")[2])
    for step, response in zip(steps, answer.get("responses", [])):
        if step[0] == "r":
            found = sorted(response["response_range"].get("kvs", []), key=lambda it: int(it["mod_revision"]))
            step[2] = [int(base64.b64decode(it["key"]).split(b"/")[2]) for it in found]
    return {"txn": steps} if "responses" in answer else {"unknown": str(answer)}

for line in sys.stdin:
    try:
        result = execute(json.loads(line)["txn"])
    except (OSError, ValueError) as error:
        result = {"unknown": repr(error)}
    print(json.dumps(result), flush=True)
