"""A client of etcd for the workload `lock`. The lock is a key with a lease, and its revision is the fencing token."""
import base64, json, sys, urllib.request

def encode(value):
    return base64.b64encode(str(value).encode()).decode()

def post(path, **body):
    with urllib.request.urlopen(f"http://{sys.argv[1]}:2379/v3/{path}", json.dumps(body).encode(), timeout=1) as answer:
        return json.load(answer)

def if_token(token, **request):
    """Executes the request if the lock has this token. That of a free lock is 0."""
    return post("kv/txn", compare=[{"key": encode("lock"), "target": "CREATE", "createRevision": token}], success=[request])

def execute(op):
    if op["type"] == "acquire":
        answer = if_token(0, requestPut={"key": encode("lock"), "lease": post("lease/grant", TTL=1)["ID"]})
        return {"token": int(answer["header"]["revision"])} if answer.get("succeeded") else {"fail": "held"}
    if op["type"] == "read":
        found = post("kv/range", key=encode("resource")).get("kvs")
        return {"value": found and int(base64.b64decode(found[0]["value"]))}
    put = {"key": encode("resource"), "value": encode(op["owner"])}
    if op["type"] == "write" and "unfenced" in sys.argv:
        post("kv/put", **put)
        return {}
    request = {"requestPut": put} if op["type"] == "write" else {"requestDeleteRange": {"key": encode("lock")}}
    return {} if op["token"] and if_token(op["token"], **request).get("succeeded") else {"fail": "stale token"}

for line in sys.stdin:
    try:
        result = execute(json.loads(line))
    except OSError as error:
        result = {"unknown": str(error)}
    print(json.dumps(result), flush=True)
