"""An element is a point, in one of five series."""
import http.client, json, sys

def call(method, path, body=None):
    connection = http.client.HTTPConnection(sys.argv[1], 8086, timeout=2)
    connection.request(method, path, body, {})
    response = connection.getresponse()
    text = response.read().decode()
    connection.close()
    if response.status >= 300:
        raise OSError(f"{response.status} {text}")
    return text

def execute(request):
    if request["type"] == "add":
        element = request["element"]
        call("POST", "/write?db=db", f"elements,part={element % 5} value={element}i {element}".encode())
        return {}
    result = json.loads(call("GET", "/query?db=db&q=SELECT+value+FROM+elements"))["results"][0]
    if "error" in result:
        return {"unknown": result["error"]}
    return {"value": [value for series in result.get("series", []) for _, value in series["values"]]}

for line in sys.stdin:
    try:
        result = execute(json.loads(line))
    except (OSError, http.client.HTTPException) as error:
        result = {"unknown": repr(error)}
    print(json.dumps(result), flush=True)
