"""A shop on PostgreSQL with a planted bug: shop.py BUG. `POST /7` orders a unit for cart 7."""

import http.server
import json
import queue
import sys
import time
import uuid

import psycopg2

BUG = sys.argv[1]
pool = queue.LifoQueue()


def connect():
    db = psycopg2.connect(host="db", user="postgres", password="hunter2")
    db.autocommit = True
    return db.cursor()


def place(sql, cart):
    sql.execute("BEGIN")
    if BUG == "double-begin":
        # As if the driver had sent the first one, which does no harm.
        sql.execute("BEGIN")
    sql.execute("INSERT INTO orders VALUES (%s, %s)", [str(uuid.uuid4()), cart])
    if BUG == "raw-begin" and cart == 50:
        # As if the handler were cancelled.
        return
    if BUG == "forget" and cart == 1:
        sql.execute("ROLLBACK")
        return
    if BUG == "lost-update":
        sql.execute("SELECT units FROM stock")
        [(units,)] = sql.fetchall()
        time.sleep(0.01)
        sql.execute("UPDATE stock SET units = %s", [units - 1])
    else:
        sql.execute("UPDATE stock SET units = units - 1")
    sql.execute("COMMIT")
    if BUG == "forget":
        sql.execute("UPDATE orders SET cart = cart * %s WHERE cart = %s", [1, cart])


class Shop(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        cart = int(self.path[1:])
        sql = connect() if pool.empty() else pool.get()
        try:
            place(sql, cart)
        except psycopg2.Error:
            # The commit may have succeeded.
            place(sql := connect(), cart)
        pool.put(sql)
        self.answer(cart)

    def do_GET(self):
        sql = connect()
        sql.execute("SELECT cart FROM orders")
        self.answer([cart for (cart,) in sql])

    def answer(self, value):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(value).encode())


http.server.ThreadingHTTPServer(("", 8000), Shop).serve_forever()
