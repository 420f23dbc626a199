"""A client of PostgreSQL for the workload `set`. It reads operations, and prints their results."""

import json
import sys

import psycopg2

ADD = "insert into elements values (%s)"
# A read also writes, so it waits for the standby. Otherwise a deposed primary could answer it.
READ = "with w as (insert into reads default values) select array(select * from elements)"


def execute(operation, sql):
    if operation["type"] == "add":
        sql.execute(ADD, [operation["element"]])
        return {}
    sql.execute(READ)
    return {"value": sql.fetchone()[0]}


connection = None
for line in sys.stdin:
    try:
        if connection is None:
            connection = psycopg2.connect(host=sys.argv[1], user="postgres", connect_timeout=2)
            connection.autocommit = True
        result = execute(json.loads(line), connection.cursor())
    except psycopg2.Error as error:
        result = {"unknown" if connection else "refused": str(error)}
        connection = None
    print(json.dumps(result), flush=True)
