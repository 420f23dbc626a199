"""standby.py NUMBER TIMEOUT: server 1 leads, and server 2 takes over when it has heard nothing for TIMEOUT seconds."""
import _socket as socket, sys, time

number, timeout = map(int, sys.argv[1:])
heartbeats = socket.socket(type=socket.SOCK_DGRAM)
if number == 2:
    heartbeats.bind(("", 7000))
    heartbeats.settimeout(timeout)
    try:
        while True:
            heartbeats.recv(1)
    except TimeoutError:
        pass
print("leads", flush=True)
standby = socket.gethostbyname(b"db2"), 7000
while True:
    heartbeats.sendto(b"!", standby)
    time.sleep(0.5)
