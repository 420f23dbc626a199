#!/usr/bin/python3
"""Records what real clients and servers of PostgreSQL and Redis send: `record.py CLIENTS`.

CLIENTS is the program built from clients.rs. It needs Debian's postgresql, redis-server,
python3-psycopg2 and python3-redis. The tests of `elara-explanation` decode the files that it
writes. In them, a line is one read of a proxy on loopback: `>` from the client, `<` from the
server, with the escapes of URLs. An empty line ends a connection. Each secret is `hunter2`.
"""

import contextlib
import glob
import os
import select
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from urllib.parse import quote

import psycopg2
import redis

HERE = Path(__file__).resolve().parent
BIN = max(glob.glob("/usr/lib/postgresql/*/bin"))
HOST = "127.0.0.1"
PLAIN = "".join(chr(code) for code in range(33, 127) if chr(code) != "%")
SCHEMA = """
    CREATE TABLE jobs (id bigint PRIMARY KEY, name text);
    CREATE TABLE once (id int UNIQUE DEFERRABLE INITIALLY DEFERRED);
    CREATE TYPE state AS ENUM ('done');
    CREATE TABLE users AS SELECT 'ann' AS name, 'hunter2' AS password;
    CREATE ROLE clear LOGIN PASSWORD 'hunter2';
    ALTER ROLE postgres PASSWORD 'hunter2';
"""
PSQL = r"""
BEGIN;
INSERT INTO jobs /* a /* nested */ comment */ VALUES (10, E'it\'s'), (11, $tag$ $1 $tag$);
BEGIN;
SAVEPOINT before;
SELECT 1 / 0;
ROLLBACK TO before;
COMMIT;
BEGIN;
SELECT missing;
COMMIT;
SELECT generate_series(1, 6) \; SELECT 1 WHERE false;
BEGIN \; DELETE FROM jobs WHERE id = 11 \; COMMIT \; SELECT 1 / 0;
COPY jobs FROM STDIN;
12	copied
\.
LISTEN work;
NOTIFY work, '12';
CREATE ROLE app PASSWORD 'hunter2';
ALTER ROLE app PASSWORD $$hunter2$$;
ALTER ROLE app PASSWORD hunter2;
ALTER ROLE app PASSWORD "hunter2" LOGIN;
SELECT 'postgres://app:hunter2@db/shop', 'host=db password=hunter2';
SELECT * FROM users;
BEGIN;
SET LOCAL idle_in_transaction_session_timeout = 50;
\! sleep 0.5
SELECT 'too late';
"""
PIPELINE = r"""
\set id 20
\startpipeline
INSERT INTO jobs VALUES (:id, 'first');
SELECT count(*) FROM jobs WHERE id = :id;
\endpipeline
\startpipeline
INSERT INTO jobs VALUES (21, 'undone');
INSERT INTO jobs VALUES (:id, 'again');
SELECT 'skipped';
\endpipeline
"""
RESP3 = """
HELLO 3 AUTH default hunter2
HSET job:7 state new
HGETALL job:7
ZADD due 1.5 job:7
ZSCORE due job:7
SMEMBERS none
GET none
CLIENT TRACKING on
GET watched
SET watched "two words"
PING
DEBUG PROTOCOL verbatim
DEBUG PROTOCOL true
CONFIG SET maxmemory-policy noeviction
CONFIG SET maxmemory 0 masterauth hunter2
CONFIG GET *pass*
ACL SETUSER app on >hunter2
ACL SETUSER app hunter2
MIGRATE 127.0.0.1 1 none 0 10 AUTH hunter2
SET url redis://:hunter2@cache
GET url
MULTI
AUTH hunter2
CONFIG GET requirepass
INCR count
EXEC
"""


def free_port():
    with socket.create_server((HOST, 0)) as probe:
        return probe.getsockname()[1]


def run(*command, stdin="", **options):
    environment = os.environ | {"PGPASSWORD": "hunter2"}
    subprocess.run(
        command, input=stdin, text=True, timeout=60, env=environment, check=False, **options
    )


def forward(client, port, lines):
    with client, socket.create_connection((HOST, port)) as server, contextlib.suppress(OSError):
        while True:
            end = select.select([client, server], [], [])[0][0]
            if not (data := end.recv(1 << 16)):
                return
            lines.append(f"{'>' if end is client else '<'}{quote(data, safe=PLAIN)}\n")
            (server if end is client else client).sendall(data)


@contextlib.contextmanager
def recording(name, port):
    """Yields the port of a proxy for this one, and then writes the file of this name."""
    listener = socket.create_server((HOST, 0))
    connections = []

    def accept():
        while True:
            client, _ = listener.accept()
            connections.append([])
            threading.Thread(target=forward, args=(client, port, connections[-1])).start()

    threading.Thread(target=accept, daemon=True).start()
    yield listener.getsockname()[1]
    time.sleep(0.2)
    (HERE / f"{name}.txt").write_text("\n".join("".join(lines) for lines in connections))


@contextlib.contextmanager
def serving(port, *command, **options):
    with subprocess.Popen(command, **options) as server:
        try:
            for _ in range(100):
                time.sleep(0.3)
                with contextlib.suppress(OSError), socket.create_connection((HOST, port)):
                    break
            time.sleep(1)
            yield
        finally:
            server.terminate()


def postgres_sessions(port):
    def url(port, user="postgres"):
        return f"postgres://{user}:hunter2@{HOST}:{port}/postgres"

    for name in "sqlx", "tokio-postgres", "types":
        with recording(name, port) as proxy:
            run(sys.argv[1], name, url(proxy))
    with recording("psql", port) as proxy:
        run(f"{BIN}/psql", "-X", url(proxy), stdin=PSQL)
        run(f"{BIN}/psql", "-X", url(proxy, "clear"), "-c", "SELECT 'in clear text'")
        run(f"{BIN}/psql", "-X", url(proxy, "nobody"), "-c", "SELECT 1")
    with recording("pgbench", port) as proxy:
        run(f"{BIN}/pgbench", "-nt1", "-Mextended", "-f-", url(proxy), stdin=PIPELINE)
    with recording("psycopg2", port) as proxy:
        db = psycopg2.connect(url(proxy))
        db.cursor().execute("UPDATE jobs SET name = %s WHERE id = %s RETURNING id", ["b", 1])
        db.commit()
        db.cursor().execute("DELETE FROM jobs WHERE id = %s", [2])
        db.close()


def redis_sessions(port):
    with recording("redis-cli", port) as proxy:
        # redis-cli ends at either of the last two replies.
        for commands in RESP3, "DEBUG PROTOCOL bignum", "DEBUG PROTOCOL attrib":
            run("redis-cli", "-3", "-a", "hunter2", "-p", str(proxy), stdin=commands)
    with recording("redis-py", port) as proxy:
        db = redis.Redis(HOST, proxy, password="hunter2")
        db.pipeline(transaction=False).rpush("jobs", 1, 2).lpop("jobs").incr("jobs").execute(False)
        db.pipeline().set("stock", 5).decr("stock").execute()
        with db.pipeline() as watching, contextlib.suppress(redis.WatchError):
            watching.watch("stock")
            watching.get("stock")
            redis.Redis(HOST, port, password="hunter2").set("stock", 9)
            watching.multi()
            watching.set("stock", 3).execute()
        with contextlib.suppress(redis.ResponseError):
            db.pipeline().set("a", 1).execute_command("NONE").execute()
        db.register_script("return redis.call('get',\n KEYS[1])")(["stock"])

        with db.pubsub() as channels:
            channels.subscribe("one", "two")
            time.sleep(0.1)
            db.publish("two", "job 7")
            channels.unsubscribe()
            channels.ping()
            while channels.get_message(timeout=0.2):
                pass
        db.connection_pool.disconnect()


def main():
    # PostgreSQL refuses to run as root.
    user = "postgres" if os.getuid() == 0 else None
    with tempfile.TemporaryDirectory() as folder:
        if user:
            shutil.chown(folder, user)
        where = {"user": user, "cwd": folder}
        run(f"{BIN}/initdb", "-Upostgres", "--no-locale", "-EUTF8", "--no-sync", "data", **where)
        rules = "local all all trust\nhost all clear all password\nhost all all all scram-sha-256\n"
        Path(folder, "data/pg_hba.conf").write_text(rules)

        port = free_port()
        settings = [f"-p{port}", f"-h{HOST}", f"-k{folder}", "-ctimezone=UTC"]
        with serving(port, f"{BIN}/postgres", "-Ddata", *settings, **where):
            run(f"{BIN}/psql", "-X", f"-h{folder}", f"-p{port}", "-Upostgres", stdin=SCHEMA)
            postgres_sessions(port)

        port = free_port()
        settings = ["--requirepass", "hunter2", "--enable-debug-command", "yes", "--save", ""]
        # redis-cli would fetch 270 kB of documentation.
        settings += ["--rename-command", "COMMAND", "", "--bind", HOST, "--port", str(port)]
        with serving(port, "redis-server", *settings, cwd=folder):
            redis_sessions(port)


main()
