"""An element is a member of a set. A second argument is the time in seconds after which an addition counts as durable."""
import json, sys, time, redis

server = redis.Redis(sys.argv[1], socket_timeout=2)
delay = float(sys.argv[2]) if sys.argv[2:] else 0
for line in sys.stdin:
    request = json.loads(line)
    try:
        if request["type"] == "add":
            process = server.info("server")["run_id"]
            server.sadd("set", request["element"])
            time.sleep(delay)
            result = {} if server.info("server")["run_id"] == process else {"unknown": "the server has restarted"}
        else:
            result = {"value": [int(member) for member in server.smembers("set")]}
    except redis.RedisError as error:
        result = {"unknown": repr(error)}
    print(json.dumps(result), flush=True)
