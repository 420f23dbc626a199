"""An element is a row. The second argument is the storage engine."""
import json, sys, pymysql

def connect():
    cursor = pymysql.connect(host=sys.argv[1], autocommit=True, connect_timeout=2, read_timeout=2).cursor()
    cursor.execute("CREATE DATABASE IF NOT EXISTS db")
    cursor.execute(f"CREATE TABLE IF NOT EXISTS db.elements (element INT PRIMARY KEY) ENGINE={sys.argv[2]}")
    return cursor

cursor = None
for line in sys.stdin:
    request = json.loads(line)
    try:
        cursor = cursor or connect()
        if request["type"] == "add":
            cursor.execute("REPLACE INTO db.elements VALUES (%s)", request["element"])
            result = {}
        else:
            cursor.execute("SELECT element FROM db.elements")
            result = {"value": [element for element, in cursor]}
    except (OSError, pymysql.Error) as error:
        cursor, result = None, {"unknown": repr(error)}
    print(json.dumps(result), flush=True)
