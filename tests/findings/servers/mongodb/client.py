"""Transactions on lists in a replica set."""
import json, sys
import pymongo

TIMEOUTS = dict.fromkeys(["connectTimeoutMS", "serverSelectionTimeoutMS", "socketTimeoutMS"], 900)
client = pymongo.MongoClient(f"mongodb://{sys.argv[1]}/?w=majority&readConcernLevel=snapshot", **TIMEOUTS)
lists = client.setup.done  # The set-up has created this collection.

for line in sys.stdin:
    steps, outcome = json.loads(line)["txn"], "refused"
    try:
        with client.start_session() as session, session.start_transaction():
            for step in steps:
                if step[0] == "append":
                    lists.update_one({"_id": step[1]}, {"$push": {"items": step[2]}}, upsert=True, session=session)
                else:
                    step[2] = (lists.find_one({"_id": step[1]}, session=session) or {}).get("items")
            outcome = "unknown"  # The commit follows.
        result = {"txn": steps}
    except pymongo.errors.PyMongoError as error:
        result = {outcome: type(error).__name__}
    print(json.dumps(result), flush=True)
