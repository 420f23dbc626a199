"""An element is an object. A read lists the bucket."""
import http.client, json, re, sys

def call(method, path, body=None):
    connection = http.client.HTTPConnection(sys.argv[1], 9000, timeout=2)
    connection.request(method, path, body, {})
    response = connection.getresponse()
    text = response.read().decode()
    connection.close()
    if response.status >= 300:
        raise OSError(f"{response.status} {text}")
    return text

def execute(request):
    if request["type"] == "add":
        call("PUT", f"/set/{request['element']}", b"element")
        return {}
    return {"value": [int(key) for key in re.findall(r"<Key>(\d+)</Key>", call("GET", "/set"))]}

for line in sys.stdin:
    try:
        result = execute(json.loads(line))
    except (OSError, http.client.HTTPException) as error:
        result = {"unknown": repr(error)}
    print(json.dumps(result), flush=True)
