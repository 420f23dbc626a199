"""Registers as in a bucket of NATS. Reads may be stale, so each counts only if a conditional write confirms it."""
import base64, json, sys
from wire import api, checked, request, serve

def execute(op):
    subject = f"kv.{op['key']}"
    if op["type"] == "write":
        return checked(json.loads(request(subject, str(op["value"]))[2])) and {}
    found = api("STREAM.MSG.GET.kv", last_by_subj=subject).get("message")
    revision, value = (found["seq"], json.loads(base64.b64decode(found["data"]))) if found else (0, None)
    swaps = op["type"] == "cas" and value == op["from"]
    condition = f"Nats-Expected-Last-Subject-Sequence: {revision}\r\n"
    answer = json.loads(request(subject, json.dumps(op["to"] if swaps else value), condition)[2])
    if "wrong last sequence" in str(answer):
        return {"refused": "another revision"}
    checked(answer)
    return {"value": value} if op["type"] == "read" else {} if swaps else {"fail": "another value"}

if "setup" in sys.argv:
    checked(api("STREAM.CREATE.kv", name="kv", subjects=["kv.*"], num_replicas=3, max_msgs_per_subject=1, discard="new"))
else:
    serve(execute)
