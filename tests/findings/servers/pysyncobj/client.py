"""Passes each request to server.py."""
import json, socket, sys

for line in sys.stdin:
    try:
        with socket.create_connection((sys.argv[1], 7000), timeout=11) as connection:
            connection.sendall(line.encode())
            result = json.loads(connection.makefile().readline())
    except (OSError, ValueError) as error:
        result = {"unknown": repr(error)}
    print(json.dumps(result), flush=True)
