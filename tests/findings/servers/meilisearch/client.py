"""An element is a document. An addition waits until its task has succeeded."""
import http.client, json, time, sys

def call(method, path, body=None):
    connection = http.client.HTTPConnection(sys.argv[1], 7700, timeout=2)
    connection.request(method, path, body, {"Content-Type": "application/json"})
    response = connection.getresponse()
    text = response.read().decode()
    connection.close()
    if response.status >= 300:
        raise OSError(f"{response.status} {text}")
    return text

def execute(request):
    if request["type"] == "read":
        return {"value": [found["id"] for found in json.loads(call("GET", "/indexes/set/documents?limit=10000"))["results"]]}
    task = json.loads(call("POST", "/indexes/set/documents", json.dumps([{"id": request["element"]}]).encode()))
    while task["status"] in ("enqueued", "processing"):
        time.sleep(0.05)
        task = json.loads(call("GET", f"/tasks/{task.get('uid', task.get('taskUid'))}"))
    return {} if task["status"] == "succeeded" else {"unknown": str(task["error"])}

for line in sys.stdin:
    try:
        result = execute(json.loads(line))
    except (OSError, http.client.HTTPException) as error:
        result = {"unknown": repr(error)}
    print(json.dumps(result), flush=True)
