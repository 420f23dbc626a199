"""Transactions on lists in MariaDB."""
import json, sys
import pymysql

SETTINGS = "set wsrep_sync_wait = 7, innodb_snapshot_isolation = on"
APPEND = "insert into lists values (%s, %s) on duplicate key update items = concat(items, ' ', values(items))"

connection = None
for line in sys.stdin:
    steps, outcome = json.loads(line)["txn"], "refused"
    try:
        connection = connection or pymysql.connect(
            host=sys.argv[1], user="root", database="test", init_command=SETTINGS, connect_timeout=1, read_timeout=2
        )
        sql = connection.cursor()
        sql.execute("start transaction with consistent snapshot")
        for step in steps:
            if step[0] == "append":
                sql.execute(APPEND, step[1:])
            elif sql.execute("select items from lists where id = %s", [step[1]]):
                step[2] = list(map(int, sql.fetchone()[0].split()))
        outcome = "unknown"
        connection.commit()
        result = {"txn": steps}
    except pymysql.Error as error:
        result, connection, sql = {outcome: str(error)}, None, None
    print(json.dumps(result), flush=True)
