"""A client of etcd's JSON gateway for the workload `watch`: watch.py SERVER.

With a second argument it is the operator: `compact` drops all but the latest revision, and `defragment` rewrites the database.
"""
import binascii, json, socket, sys, time

# etcd serves a watch that is behind every 100 ms.
LISTEN_SECONDS = 0.15


def encode(item):
    return binascii.b2a_base64(str(item).encode(), newline=False).decode()


def send(path, *messages):
    body = "".join(map(json.dumps, messages))
    connection = socket.create_connection((sys.argv[1], 2379), timeout=2)
    connection.sendall(f"POST /v3/{path} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    return connection


def post(path, **message):
    with send(path, message) as connection:
        connection.settimeout(8)
        answer = json.loads(connection.makefile().read().partition("\n\n")[2])
    if "code" in answer:
        raise OSError(answer["message"])
    return answer


def revision(answer):
    return int(answer["header"]["revision"])


class Watch:
    def __init__(self):
        self.next, self.opened = None, 0

    def open(self, start):
        requests = [{"create_request": {"key": encode("0"), "range_end": encode(":"), "start_revision": start, "progress_notify": True}}]
        self.opened += 1
        if self.opened % 4 == 0:
            requests.append({"progress_request": {}})
        self.connection, self.buffer, self.next = send("watch", *requests), b"", start
        self.is_created = False

    def responses(self):
        deadline = time.monotonic() + LISTEN_SECONDS
        while (left := deadline - time.monotonic()) > 0:
            self.connection.settimeout(left)
            try:
                data = self.connection.recv(1 << 16)
            except TimeoutError:
                return
            *lines, self.buffer = (self.buffer + data).split(b"\n")
            answers = [json.loads(line) for line in lines if line.startswith(b"{")]
            if not data or any("result" not in answer for answer in answers):
                raise OSError("the stream has ended")
            yield from (answer["result"] for answer in answers)

    def events(self, start):
        if start != self.next:
            self.open(start)
        for response in self.responses():
            if "compact_revision" in response:
                self.next, oldest = None, int(response["compact_revision"])
                yield ["compacted", oldest]
                yield from self.events(oldest)
                return
            if response.get("canceled"):
                raise OSError("the watch was canceled")
            for event in response.get("events", []):
                change = event["kv"]
                fields = [int(binascii.a2b_base64(change[name])) for name in ("key", "value") if name in change]
                self.next = int(change["mod_revision"]) + 1
                yield [event.get("type", "PUT").lower(), self.next - 1, *fields]
            # A requested progress notification is for the whole stream, and can overtake `created`.
            # Like etcd's own client, we apply it only to a watch that the server has confirmed.
            if response.get("created"):
                self.is_created = True
            elif "events" not in response and self.is_created:
                yield ["progress", revision(response)]


def execute(op):
    if op["type"] == "put":
        return {"revision": revision(post("kv/put", key=encode(op["key"]), value=encode(op["value"])))}
    if op["type"] == "delete":
        answer = post("kv/deleterange", key=encode(op["key"]))
        return {"revision": revision(answer) if "deleted" in answer else None}
    if op["type"] == "revision":
        return {"revision": revision(post("kv/range", key=encode(0)))}
    return {"events": list(watch.events(op["from"]))}


if sys.argv[2:] == ["compact"]:
    post("kv/compaction", physical=True, **execute({"type": "revision"}))
elif sys.argv[2:] == ["defragment"]:
    post("maintenance/defragment")
else:
    watch = Watch()
    for op in map(json.loads, sys.stdin):
        try:
            result = execute(op)
        except (OSError, ValueError) as error:
            result = {"unknown": repr(error)}
            if op["type"] == "watch":
                watch.next = None
        print(json.dumps(result), flush=True)
