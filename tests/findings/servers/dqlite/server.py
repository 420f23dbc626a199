"""`server.py ID ADDRESS` runs a node of the libdqlite on the PATH, with quick elections and frequent snapshots."""
import ctypes, os, shutil, sys, time
import wire

dqlite = ctypes.CDLL(os.path.realpath(shutil.which("libdqlite.so")))
node, address = ctypes.c_void_p(), f"{sys.argv[2]}:9000".encode()
dqlite.dqlite_node_errmsg.restype = ctypes.c_char_p
if (
    dqlite.dqlite_node_create(ctypes.c_uint64(int(sys.argv[1])), address, b"data", ctypes.byref(node))
    or dqlite.dqlite_node_set_bind_address(node, address)
    or dqlite.dqlite_node_set_network_latency_ms(node, 40)
    or dqlite.dqlite_node_set_snapshot_params(node, 16, 32)
    or dqlite.dqlite_node_start(node)
):
    sys.exit(dqlite.dqlite_node_errmsg(node).decode())

# The library logs nothing, and faults should know the leader.
link, leader = wire.connect(sys.argv[2], timeout=None), None
while True:
    former, leader = leader, wire.leader(link)
    if leader == sys.argv[2] != former:
        print("leads", flush=True)
    time.sleep(0.2)
