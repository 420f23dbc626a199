"""A stand-in for your server: a key-value store with a log. Remove the `fsync` in `handle`, and elara finds a lost write."""
import json, os, re, socketserver

values, log = {}, open("log", "ab+", buffering=0)
log.seek(0)
for record in re.findall(rb"\[[^][\0]*\]", log.read()):  # Between whole records, a power failure may leave parts and zeros.
    key, value = json.loads(record)
    values[key] = value
os.fsync(log.fileno())  # A process that was killed may have left a write that is not durable yet.

class Handler(socketserver.StreamRequestHandler):
    timeout = 1

    def handle(self):
        request = json.loads(self.rfile.readline())
        old = values.get(request["key"])
        if "set" in request and request.get("if", old) == old:
            log.write(b"\n" + json.dumps([request["key"], request["set"]]).encode())
            os.fsync(log.fileno())
            values[request["key"]] = request["set"]
        self.wfile.write(json.dumps(old).encode() + b"\n")

socketserver.TCPServer.allow_reuse_address = True
socketserver.TCPServer(("", 7000), Handler).serve_forever()
