"""A client of Redis for the workload `lock`: `SET NX PX`, as its documentation has it."""
import json, sys
import redis, redis.backoff, redis.retry

server = redis.Redis(sys.argv[1], socket_timeout=2, retry=redis.retry.Retry(redis.backoff.NoBackoff(), 0))
RELEASE = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])"

def execute(op):
    if op["type"] == "acquire":
        return {"token": None} if server.set("lock", op["owner"], nx=True, px=1000) else {"fail": "held"}
    if op["type"] == "read":
        value = server.get("resource")
        return {"value": value and int(value)}
    if op["type"] == "write":
        server.set("resource", op["owner"])
        return {}
    return {} if server.eval(RELEASE, 1, "lock", op["owner"]) else {"fail": "expired"}

for line in sys.stdin:
    try:
        result = execute(json.loads(line))
    except redis.RedisError as error:
        result = {"unknown": str(error)}
    print(json.dumps(result), flush=True)
