"""Requests in the protocol of NATS. Each has its own connection, and none is repeated."""
import json, os, socket, sys

def request(subject, body="", header=""):
    """Returns the subject for a reply, the headers and the body of the answer."""
    inbox, header = f"_INBOX.{os.urandom(8).hex()}", f"NATS/1.0\r\n{header}\r\n"
    with socket.create_connection((sys.argv[1], 4222), timeout=1) as connection, connection.makefile(newline="") as answers:
        connection.sendall(f'CONNECT {{"verbose":false,"headers":true}}\r\nSUB {inbox} 1\r\n'
                           f"HPUB {subject} {inbox} {len(header)} {len(header + body)}\r\n{header}{body}\r\n".encode())
        for kind, *words in map(str.split, answers):
            if kind in ("MSG", "HMSG") and len(text := answers.read(int(words[-1]))) == int(words[-1]):
                return words[2], *text.rpartition("\r\n\r\n")[::2]
    raise OSError("closed")

def api(subject, **body):
    return json.loads(request(f"$JS.API.{subject}", json.dumps(body))[2])

def checked(answer):
    if "error" in answer:
        raise OSError(answer["error"]["description"])
    return answer

def serve(execute):
    for line in sys.stdin:
        try:
            result = execute(json.loads(line))
        except OSError as error:
            result = {"refused" if isinstance(error, ConnectionRefusedError) else "unknown": str(error)}
        print(json.dumps(result), flush=True)
