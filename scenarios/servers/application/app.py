"""A small shop: `app.py web` takes orders, and `app.py worker` ships them.

Orders wait in Redis, and shipments are in PostgreSQL. After an error a worker ends, and its supervisor starts it again.
"""
import contextlib, http.server, json, sys, time
import psycopg2, redis

queue = redis.Redis("queue", socket_timeout=2)

def sql(statement, *values):
    with contextlib.closing(psycopg2.connect(host="db", user="postgres", connect_timeout=2)) as db, db:
        cursor = db.cursor()
        cursor.execute(statement, values)
        return [row[0] for row in cursor]

class Shop(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.answer(lambda: queue.rpush("orders", self.path[1:]))

    def do_GET(self):
        self.answer(lambda: sql("select id from shipments"))

    def answer(self, action):
        try:
            body = json.dumps(action()).encode()
        except (redis.RedisError, psycopg2.Error) as error:
            return self.send_error(503, type(error).__name__)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body)

def take_order():
    if "careless" in sys.argv:
        return (queue.blpop("orders", 1) or [None])[-1]  # Now only this process knows of the order.
    return queue.lindex("taken", 0) or queue.blmove("orders", "taken", 1)

def work():
    while True:
        if order := take_order():
            # It packs the parcel, fast enough to clear the backlog of a long outage within `recovery`.
            time.sleep(0.02)
            sql("insert into shipments values (%s) on conflict do nothing returning id", int(order))
            queue.lrem("taken", 1, order)

if sys.argv[1] == "web":
    http.server.ThreadingHTTPServer(("", 8000), Shop).serve_forever()
try:
    work()
except (redis.RedisError, psycopg2.Error) as error:
    sys.exit(f"error: {error}")
