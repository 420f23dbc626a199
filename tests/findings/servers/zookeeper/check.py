"""Changes a value while zookeeper3 is down, and later reads it at each server. No session is open in between."""
import time
from kazoo.client import KazooClient

began = time.monotonic()

def at(seconds, server, action):
    time.sleep(max(0, began + seconds - time.monotonic()))
    client = KazooClient(server)
    client.start()
    result = action(client)
    client.stop()
    return result

def read(client):
    client.create("/barrier", sequence=True)  # The server answers after it has applied this write, and so all earlier ones.
    return client.get("/a")[0]

at(0, "zookeeper1", lambda client: client.create("/a", b"old"))
at(4, "zookeeper1", lambda client: client.set("/a", b"new"))
for server in ["zookeeper1", "zookeeper2", "zookeeper3"]:
    value = at(13, server, read)
    assert value == b"new", f"{server} has lost an acknowledged write, and answers {value}"
