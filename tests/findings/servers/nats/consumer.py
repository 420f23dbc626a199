"""A work queue with a durable pull consumer."""
import json, sys
from wire import api, checked, request, serve

replies = {}

def execute(op):
    if op["type"] == "enqueue":
        return checked(json.loads(request("q", str(op["message"]))[2])) and {}
    if op["type"] == "ack":
        return request(replies.pop(op["message"]), "+ACK") and {} if op["message"] in replies else {"fail": "not held"}
    reply, headers, body = request("$JS.API.CONSUMER.MSG.NEXT.q.c", '{"batch":1,"no_wait":true}')
    if not body:
        return {"message": None} if " 404 " in headers else {"unknown": headers}
    replies[int(body)] = reply
    return {"message": int(body)}

if "setup" in sys.argv:
    checked(api("STREAM.CREATE.q", name="q", num_replicas=3, retention="workqueue"))
    checked(api("CONSUMER.CREATE.q.c", stream_name="q", config={"durable_name": "c", "ack_policy": "explicit", "ack_wait": 2 * 10**9}))
else:
    serve(execute)
