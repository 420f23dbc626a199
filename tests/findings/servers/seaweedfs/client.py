"""A key is a file in volume 1, which is written with `fsync=true`."""
import http.client, json, sys

def execute(request, connection):
    path = f"/1,{request['key'] + 1:02x}12345678"
    if request["type"] == "write":
        connection.request("PUT", path + "?fsync=true", str(request["value"]).encode())
    else:
        connection.request("GET", path)
    response = connection.getresponse()
    if request["type"] == "write" and response.status == 201:
        return {}
    if request["type"] == "read" and response.status in (200, 404):
        return {"value": int(response.read()) if response.status == 200 else None}
    return {"unknown": f"{response.status} {response.read()}"}

for line in sys.stdin:
    try:
        result = execute(json.loads(line), http.client.HTTPConnection(sys.argv[1], 8080, timeout=2))
    except (OSError, http.client.HTTPException) as error:
        result = {"unknown": repr(error)}
    print(json.dumps(result), flush=True)
