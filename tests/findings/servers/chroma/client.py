"""An element is a record with a vector. A read gets all records with their vectors."""
import http.client, json, sys

def call(method, path, body=None):
    connection = http.client.HTTPConnection(sys.argv[1], 8000, timeout=2)
    connection.request(method, path, body, {"Content-Type": "application/json"})
    response = connection.getresponse()
    text = response.read().decode()
    connection.close()
    if response.status >= 300:
        raise OSError(f"{response.status} {text}")
    return text

def execute(request):
    collections = "/api/v2/tenants/default_tenant/databases/default_database/collections/"
    path = collections + json.loads(call("GET", collections + "set"))["id"]
    if request["type"] == "add":
        record = {"ids": [str(request["element"])], "embeddings": [[request["element"], 1]]}
        call("POST", path + "/add", json.dumps(record).encode())
        return {}
    found = json.loads(call("POST", path + "/get", b'{"include": ["embeddings"]}'))
    return {"value": [round(vector[0]) for vector in found["embeddings"]]}

for line in sys.stdin:
    try:
        result = execute(json.loads(line))
    except (OSError, http.client.HTTPException) as error:
        result = {"unknown": repr(error)}
    print(json.dumps(result), flush=True)
