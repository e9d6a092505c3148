"""Mock servers with fixed data: memcached on 21002, Squid on 21003, dnsmasq on 21004 and SNMP on 21005."""

import os
import socketserver
import struct
import threading

MEMCACHED = {
    b"stats": "pid=7 uptime=600 time=1700000000 version=1.6.38 rusage_user=1.500000 rusage_system=0.250000 "
    "max_connections=1024 curr_connections=3 total_connections=40 rejected_connections=1 cmd_get=90 cmd_set=30 "
    "cmd_flush=2 cmd_touch=5 get_hits=70 get_misses=20 delete_hits=4 delete_misses=3 incr_hits=6 incr_misses=1 "
    "decr_hits=2 decr_misses=0 cas_hits=3 cas_misses=2 cas_badval=1 touch_hits=4 touch_misses=1 bytes_read=5000 "
    "bytes_written=9000 limit_maxbytes=67108864 accepting_conns=1 listen_disabled_num=0 conn_yields=8 "
    "malloc_fails=0 bytes=2048 curr_items=12 total_items=28 evictions=5 reclaimed=9",
    b"stats slabs": "1:chunk_size=96 1:chunks_per_page=10922 1:total_pages=1 1:total_chunks=10922 1:used_chunks=12 "
    "1:free_chunks=10910 1:free_chunks_end=0 1:get_hits=70 1:cmd_set=30 1:delete_hits=4 1:incr_hits=6 1:decr_hits=2 "
    "1:cas_hits=3 1:cas_badval=1 1:touch_hits=4 active_slabs=1 total_malloced=1048576",
    b"stats items": "items:1:number=12 items:1:age=55 items:1:evicted=5 items:1:outofmemory=0 items:1:reclaimed=9",
    b"stats settings": "maxconns=1024 item_size_max=1048576 lru_crawler=yes lru_crawler_sleep=100 "
    "lru_crawler_tocrawl=0 lru_maintainer_thread=yes hot_lru_pct=20 warm_lru_pct=40 hot_max_factor=0.20 "
    "warm_max_factor=2.00",
}

SQUID = {
    b"counters": "sample_time = 1700000000.5 (Tue, 14 Nov 2023 22:13:20 GMT)\nclient_http.requests = 120\n"
    "client_http.hits = 45\nclient_http.errors = 2\nclient_http.kbytes_in = 64\nserver.all.requests = 75\n"
    "server.http.kbytes_out = 31\nswap.ins = 4\nswap.files_cleaned = 1\n",
    b"service_times": "Service Time Percentiles            5 min    60 min:\n"
    "\tHTTP Requests (All):   5%   0.00091  0.00179\n\tCache Misses:          50%   0.04519  0.05046\n"
    "\tDNS Lookups:           95%   0.01046  0.02033\n",
    b"info": "Squid Object Cache: Version 6.13\nBuild Info: test\nService Name: squid\n"
    "Connection information for squid:\n\tNumber of clients accessing cache:\t3\n"
    "\tNumber of HTTP requests received:\t120\nCache information for squid:\n"
    "\tHits as % of all requests:\t5min: 37.5%, 60min: 20.0%\n\tStorage Mem size:\t216 KB\n",
}

DNSMASQ = {
    b"cachesize": [b"150"],
    b"insertions": [b"40"],
    b"evictions": [b"2"],
    b"misses": [b"31"],
    b"hits": [b"77"],
    b"auth": [b"0"],
    b"servers": [b"192.0.2.53#53 25 1", b"192.0.2.54#53 6 0"],
}

# The BER tag and content of each object below 1.3.6.1.2.1, in OID order.
SNMP = [
    ((1, 1, 0), 0x04, b"Test switch"),
    ((1, 3, 0), 0x43, b"\x01\xe2\x40"),
    ((2, 2, 1, 2, 1), 0x04, b"lo"),
    ((2, 2, 1, 2, 2), 0x04, b"eth0"),
    ((2, 2, 1, 6, 1), 0x04, b""),
    ((2, 2, 1, 6, 2), 0x04, b"\x02\x00\x5e\x0a\xbc\x01"),
    ((2, 2, 1, 8, 1), 0x02, b"\x01"),
    ((2, 2, 1, 8, 2), 0x02, b"\x02"),
    ((2, 2, 1, 10, 1), 0x41, b"\x10"),
    ((2, 2, 1, 10, 2), 0x41, b"\x00\xff\xff\xff\xfe"),
    ((4, 20, 1, 3, 10, 0, 0, 1), 0x40, b"\xff\xff\xff\x00"),
]
OBJECTS = [(bytes((43, 6, 1, 2, 1) + oid), tag, content) for oid, tag, content in SNMP]


class Memcached(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            stats = MEMCACHED.get(line.strip(), "").split()
            lines = [f"STAT {stat.replace('=', ' ')}\r\n" for stat in stats]
            self.wfile.write("".join(lines).encode() + b"END\r\n")


class Squid(socketserver.StreamRequestHandler):
    def handle(self):
        page = self.rfile.readline().split()[1].rsplit(b"/", 1)[-1]
        while self.rfile.readline().strip():
            pass
        self.wfile.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n" + SQUID.get(page, "").encode())


class Dnsmasq(socketserver.BaseRequestHandler):
    def handle(self):
        query, socket = self.request
        count, offset, answers = query[5], 12, b""
        for _ in range(count):
            end = query.index(0, offset) + 1
            name = query[offset:end]
            data = b"".join(bytes([len(text)]) + text for text in DNSMASQ[name[1 : 1 + name[0]]])
            answers += name + struct.pack(">HHIH", 16, 3, 0, len(data)) + data
            offset = end + 4
        header = query[:2] + struct.pack(">5H", 0x8580, count, count, 0, 0)
        socket.sendto(header + query[12:offset] + answers, self.client_address)


def encode(tag, content):
    length = bytes([len(content)]) if len(content) < 128 else b"\x82" + struct.pack(">H", len(content))
    return bytes([tag]) + length + content


def decode(data):
    """Returns the tag and content of each BER value in `data`."""
    values = []
    while data:
        start, length = 2, data[1]
        if length > 127:
            start += length - 128
            length = int.from_bytes(data[2:start], "big")
        values.append((data[0], data[start : start + length]))
        data = data[start + length :]
    return values


class Snmp(socketserver.BaseRequestHandler):
    def handle(self):
        request, socket = self.request
        version, community, (operation, pdu) = decode(decode(request)[0][1])
        request_id, _, _, (_, bindings) = decode(pdu)
        results = []
        for _, binding in decode(bindings):
            oid = decode(binding)[0][1]
            if operation == 0xA0:  # GetRequest; 0x81 is noSuchInstance.
                results += [entry for entry in OBJECTS if entry[0] == oid] or [(oid, 0x81, b"")]
            else:  # GetNextRequest or GetBulkRequest; 0x82 is endOfMibView.
                following = [entry for entry in OBJECTS if entry[0] > oid] or [(oid, 0x82, b"")]
                results += following[: 1 if operation == 0xA1 else 3]
        bindings = b"".join(encode(0x30, encode(6, oid) + encode(tag, value)) for oid, tag, value in results)
        pdu = encode(*request_id) + encode(2, b"\0") * 2 + encode(0x30, bindings)
        socket.sendto(encode(0x30, encode(*version) + encode(*community) + encode(0xA2, pdu)), self.client_address)


socketserver.ThreadingTCPServer.allow_reuse_address = True
for server, port, handler in [
    (socketserver.ThreadingTCPServer, 21002, Memcached),
    (socketserver.ThreadingTCPServer, 21003, Squid),
    (socketserver.UDPServer, 21004, Dnsmasq),
    (socketserver.UDPServer, 21005, Snmp),
]:
    threading.Thread(target=server((os.environ["HOST"], port), handler).serve_forever).start()
open(os.path.join(os.environ["DIR"], "ready"), "w").close()
threading.Event().wait()
