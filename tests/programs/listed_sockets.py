"""Prints what `ss`, `lsof` and /proc/net say about its own sockets, without the numbers that vary."""
import os, re, select, socket, subprocess

IP = "127.77.0.1"
listener = socket.create_server((IP, 0), backlog=7)
client = socket.create_connection(listener.getsockname())
accepted, _ = listener.accept()
waiting = socket.create_connection(listener.getsockname())
mapped = socket.create_server((f"::ffff:{IP}", 0), family=socket.AF_INET6, backlog=3, dualstack_ipv6=True)
datagrams = socket.socket(type=socket.SOCK_DGRAM)
datagrams.bind((IP, 0))
client.send(b"unread")
for ready in listener, accepted:
    select.select([ready], [], [])

ports = {it.getsockname()[1] for it in (listener, mapped, datagrams)}


def settled(listing, *arguments):
    """Linux lists sockets in parts, so rows repeat or are missing if others open or close meanwhile."""
    for _ in range(100):
        rows = listing(*arguments)
        if rows and len(set(rows)) == len(rows) and all(listing(*arguments) == rows for _ in range(2)):
            return rows
    raise AssertionError((arguments, rows))


def listed_by(command):
    rows = [line.split() for line in subprocess.check_output(command.split(), text=True).splitlines()]
    rows = [row[3:5] + row[7:] if "lsof" in command else row for row in rows]
    return sorted(" ".join(row) for row in rows if any(re.search(rf"^[^>]*{IP}]?:{port}\b", row[3]) for port in ports))


def listed_in(table, own):
    titles, *rows = [line.split() for line in open(f"/proc/net/{table}")]
    rows = [row for row in rows if int(row[9]) == os.fstat(own.fileno()).st_ino]
    port = f":{own.getsockname()[1]:04X}"
    return [f"{titles} {len(row)} {row[1].replace(port, ':PORT')} {row[2][:-4]} {row[3:5]}" for row in rows]


for command in "ss -Hnlpt", "ss -Hnpt", "ss -Hnlpu", f"ss -Hnpt src {IP}", f"lsof -wPnl -a -p {os.getpid()} -i":
    own = settled(listed_by, command)
    print(*sorted(re.sub(r":\d{4,}", ":PORT", line.replace(f"pid={os.getpid()},", "own,")) for line in own), sep="\n")

for table, own in ("tcp", listener), ("tcp", accepted), ("tcp6", mapped), ("udp", datagrams):
    (row,) = settled(listed_in, table, own)
    print(row)
