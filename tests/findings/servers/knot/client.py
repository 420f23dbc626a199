"""An element is a name that a dynamic update (RFC 2136) adds to the zone. A read transfers the zone."""
import json, sys, socket
import dns.exception, dns.query, dns.update

address = socket.gethostbyname(sys.argv[1])
for line in sys.stdin:
    request = json.loads(line)
    try:
        if request["type"] == "add":
            update = dns.update.Update("example.")
            update.add(f"e{request['element']}", 60, "A", "192.0.2.1")
            code = dns.query.tcp(update, address, timeout=2).rcode()
            result = {"unknown": f"the code {code}"} if code else {}
        else:
            names = [str(records.name) for part in dns.query.xfr(address, "example.", lifetime=2) for records in part.answer]
            result = {"value": [int(name[1:]) for name in names if name[0] == "e"]}
    except (OSError, EOFError, dns.exception.DNSException) as error:
        result = {"unknown": repr(error)}
    print(json.dumps(result), flush=True)
