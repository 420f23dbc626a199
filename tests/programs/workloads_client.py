"""The client of the server in workloads.py. `_socket` is imported far sooner than `socket`."""
import _socket, sys

def call(request, connection):
    if connection.connect_ex((sys.argv[1].encode(), 7000)):
        return b'{"refused": "no connection"}\n'
    connection.settimeout(0.4)
    result = b""
    try:
        connection.sendall(request)
        while not result.endswith(b"\n") and (part := connection.recv(65536)):
            result += part
    except OSError:
        pass
    return result if result.endswith(b"\n") else b'{"unknown": "no answer"}\n'

for line in sys.stdin.buffer:
    print(call(line, _socket.socket()).decode(), end="", flush=True)
