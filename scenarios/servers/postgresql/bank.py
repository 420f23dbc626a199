"""A client of PostgreSQL for the workload `bank`: bank.py SERVER ISOLATION."""
import json, sys
import psycopg2, psycopg2.errors

def execute(op, sql):
    sql.execute(f"set transaction isolation level {sys.argv[2]}; select id, balance from accounts")
    balances = dict(sql.fetchall())
    if op["type"] == "balances":
        return {"balances": [balances[account] for account in op["accounts"]]}
    if balances[op["from"]] < op["amount"]:
        return {"fail": "not enough money"}
    for account, change in (op["from"], -op["amount"]), (op["to"], op["amount"]):
        sql.execute("update accounts set balance = %s where id = %s", [balances[account] + change, account])
    return {}

connection = None
for line in sys.stdin:
    try:
        connection = connection or psycopg2.connect(host=sys.argv[1], user="postgres")
        with connection:  # It commits at the end, or rolls back.
            result = execute(json.loads(line), connection.cursor())
    except (psycopg2.errors.SerializationFailure, psycopg2.errors.DeadlockDetected) as error:
        result = {"fail": type(error).__name__}
    except psycopg2.Error as error:
        result, connection = {"unknown" if connection else "refused": str(error)}, None
    print(json.dumps(result), flush=True)
