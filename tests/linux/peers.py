"""Prints what a client sees when its server is killed or stopped, or sends a large answer.

`serve` is the server, and `kill HOST` or `stop HOST` a client whose server elara strikes at 1 s.
Without a host, the client forks its own server, and sends the signal itself.
"""
import errno, os, select, signal, socket, struct, sys, time

SO_MAX_PACING_RATE = 47

def serve(door):
    links = []
    while True:
        link = door.accept()[0]
        links.append(link)
        wish = link.recv(1)
        if wish == b"p" and sys.argv[1] != "serve":
            link.setsockopt(socket.SOL_SOCKET, SO_MAX_PACING_RATE, 12_500_000)
        link.sendall({b"s": b"x" * 10, b"k": b"x" * 1_000, b"p": b"x" * 20_000, b"b": b"x" * 400_000}.get(wish, b""))
        if wish == b"l":
            link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        if wish == b"h":
            link.shutdown(socket.SHUT_WR)
        if wish == b"z":
            time.sleep(1000)

def connect(wish):
    link = socket.create_connection(address, timeout=3)
    link.sendall(wish)
    return link

def show(name, action):
    try:
        result = action()
    except OSError as error:
        result = errno.errorcode.get(error.errno, "timeout")
    print("saw", name, result, file=sys.stderr)

def events(link):
    poll = select.poll()
    poll.register(link, select.POLLIN | select.POLLRDHUP)
    return [mask for _, mask in poll.poll(0)]

def strike(number):
    time.sleep(0.5 if server else 1.1)
    if server:
        os.kill(server, number)
        os.waitpid(server, os.WUNTRACED)
    time.sleep(0.2)

def kill():
    wishes = dict(idle=b"i", sent=b"s", bulk=b"b", unread=b"i?", linger=b"l", half=b"h", last=b"z")
    links = {name: connect(wish) for name, wish in wishes.items()}
    time.sleep(0.1)
    links["backlog"] = connect(b"")
    strike(signal.SIGKILL)
    for name, link in links.items():
        if name != "bulk":
            show(f"{name} events", lambda: events(link))
        show(f"{name} read", lambda: sum(map(len, iter(lambda: link.recv(1 << 20), b""))))
    for attempt in "first", "second":
        show(f"{attempt} write", lambda: links["idle"].send(b"x"))
        time.sleep(0.1)
    show("connect", lambda: bool(connect(b"i")))

def stop():
    watched, written = connect(b"i"), connect(b"i")
    strike(signal.SIGSTOP)
    for option in socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT:
        watched.setsockopt(socket.IPPROTO_TCP, option, 1)
    watched.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    written.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 1000)
    written.send(b"x")
    time.sleep(2.2)
    show("keepalive", lambda: events(watched))
    show("written", lambda: events(written))
    waiting = []
    show("connect", lambda: waiting.append(connect(b"s")))
    time.sleep(0.1)
    for link in waiting:
        show("early answer", lambda: events(link))
        if server:
            os.kill(server, signal.SIGCONT)
        link.settimeout(10)
        show("late answer", lambda: link.recv(99))

def pieces():
    """Natively, loopback has the segments and the pace of Ethernet at 100 Mbit/s."""
    for wish, size in (b"s", 10), (b"k", 1_000), (b"p", 20_000):
        sizes = [len(connect(wish).recv(1 << 16)) for _ in range(100)]
        show(f"a short read of {size} bytes", lambda: min(sizes) < size)
    if server:
        os.kill(server, signal.SIGKILL)

if sys.argv[1] == "serve":
    serve(socket.create_server(("", 7000)))
elif sys.argv[2:]:
    server, address = None, (sys.argv[2], 7000)
else:
    with socket.create_server(("127.0.0.1", 0)) as door:
        address = door.getsockname()
        if sys.argv[1] == "pieces":
            door.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1460)
        server = os.fork() or serve(door)
globals()[sys.argv[1]]()
