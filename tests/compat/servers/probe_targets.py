"""Targets for the blackbox probes. The table at the end lists the ports.

The certificates are fixed, because their fingerprints and expiry times are part of the recordings. They are
for `site.test` and `*.wild.test`, share one key, and expire either in 2021 or after 2100.
"""

import os
import socket
import ssl
import struct
import threading

HOST = os.environ["HOST"]


def context(chain="valid", alpn=None, max_version=None, ciphers=None, verify=False):
    result = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    result.load_cert_chain(f"{chain}.pem", "key.pem")
    if alpn:
        result.set_alpn_protocols(alpn)
    if max_version:
        result.maximum_version = max_version
    if ciphers:
        result.set_ciphers(ciphers)
    if verify:
        result.verify_mode = ssl.CERT_REQUIRED
        result.load_verify_locations("roots.pem")
    return result


def tls(handler, **options):
    server = context(**options)
    return lambda connection: handler(server.wrap_socket(connection, server_side=True))


def drain(connection):
    while connection.recv(4096):
        pass


def read_head(connection):
    head = b""
    while not head.endswith(b"\r\n\r\n"):
        byte = connection.recv(1)
        if not byte:
            raise EOFError
        head += byte
    return head


def http1(connection):
    path = read_head(connection).split()[1]
    responses = {
        b"/unframed": b"200 OK\r\n\r\nclosed without close_notify",
        b"/relative": b"302 Found\r\nLocation: /\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
        b"/plain": b"302 Found\r\nLocation: http://%s:21010/ok\r\nContent-Length: 0\r\n\r\n" % HOST.encode(),
        b"/stall": b"200 OK\r\nContent-Length: 10\r\n\r\nabc",
    }
    connection.sendall(b"HTTP/1.1 " + responses.get(path, b"200 OK\r\nContent-Length: 2\r\n\r\nok"))
    if path == b"/stall":
        drain(connection)
    connection.close()


def http2(connection):
    """Serves gRPC health checks, and an empty page for requests without a body."""

    def send(kind, flags, stream, payload=b""):
        connection.sendall(len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload)

    def header(name, value):
        return bytes([0, len(name)]) + name + bytes([len(value)]) + value

    reader = connection.makefile("rb")
    reader.read(24)
    send(4, 0, 0)
    while len(head := reader.read(9)) == 9:
        kind, flags, stream = struct.unpack(">BBI", head[3:])
        payload = reader.read(int.from_bytes(head[:3], "big"))
        if kind in (4, 6) and not flags & 1:
            send(kind, 1, 0, payload if kind == 6 else b"")
        elif kind == 1 and flags & 1:
            send(1, 4, stream, b"\x88" + header(b"content-length", b"2"))
            send(0, 1, stream, b"h2")
        elif kind == 0 and payload:
            status = {b"": 1, b"up": 1, b"down": 2, b"unknown": 0}.get(payload[7:])
            start = b"\x88" + header(b"content-type", b"application/grpc")
            if status is None:
                send(1, 5, stream, start + header(b"grpc-status", b"5"))
                continue
            send(1, 4, stream, start)
            send(0, 0, stream, b"\0\0\0\0\2\x08" + bytes([status]))
            send(1, 5, stream, header(b"grpc-status", b"0"))


def https(connection):
    (http2 if connection.selected_alpn_protocol() == "h2" else http1)(connection)


def dialogue(connection, upgrade=context()):
    """Sends a greeting, and then echoes lines."""
    connection.sendall(b"220-first\r\n220 ready token=42\r\n")
    while line := connection.makefile("rb", buffering=0).readline():
        if line == b"QUIT\n":
            connection.sendall(b"221 unterminated")
            break
        connection.sendall(b"250 " + line)
        if line == b"STARTTLS\n":
            connection = upgrade.wrap_socket(connection, server_side=True)
    connection.close()


def tunnel(connection):
    """A CONNECT proxy for this host. It requires the header `X-Tunnel: yes`."""
    head = read_head(connection)
    if b"x-tunnel: yes" not in head.lower():
        return connection.sendall(b"HTTP/1.1 407 Denied\r\nContent-Length: 0\r\n\r\n")
    target = socket.create_connection((HOST, int(head.split()[1].rsplit(b":", 1)[1])))
    connection.sendall(b"HTTP/1.1 200 OK\r\n\r\n")

    def copy(source, destination):
        while data := source.recv(4096):
            destination.sendall(data)
        destination.shutdown(socket.SHUT_WR)

    spawn(copy, target, connection)
    copy(connection, target)


def name(text):
    return b"".join(bytes([len(part)]) + part.encode() for part in text.split(".") if part) + b"\0"


def record(owner, kind, data):
    return name(owner) + struct.pack(">HHIH", kind, 1, 300, len(data)) + data


SOA = name("ns.test") + name("admin.test") + struct.pack(">5I", 2023010101, 7200, 900, 86400, 60)
RECORDS = [
    (1, bytes([192, 0, 2, 1])),
    (1, bytes([192, 0, 2, 2])),
    (2, name("ns.test")),
    (5, name("xn--bcher-kva.test")),
    (6, SOA),
    (12, name("Host.test")),
    (13, b"\3cpu\2os"),
    (15, b"\0\x0a" + name("mail.test")),
    (16, b'\x0bv=spf1 -all\x05a"b\xc3\xbc'),
    (28, bytes.fromhex("20010db8000000000000000000000001")),
    (33, struct.pack(">3H", 1, 2, 443) + name("srv.test")),
    (35, b"\0\1\0\2\1u\3sip\0" + name("sip.test")),
    (43, b"\x30\x39\x0d\x02" + b"\xab" * 32),
    (44, b"\1\1" + b"\xab" * 20),
    (48, b"\1\1\3\x0d" + b"\xab" * 64),
    (52, b"\3\1\1" + b"\xab" * 32),
    (65, b"\0\1\0\0\1\0\3\2h2"),
    (257, b"\0\5issueca.test"),
]


def resolve(query):
    """The first label of the query's name selects the response."""
    end = query.index(b"\0", 12) + 1
    label = query[13 : 13 + query[12]].decode()
    kind, query_class = struct.unpack(">HH", query[end : end + 4])
    flags = 0x8400 | query[2] << 8 & 0x100 | {"missing": 3, "failing": 2, "refused": 5}.get(label, 0)
    answers, authority, additional = [], [], []
    if label == "site":
        answers = [record("site.test", other, data) for other, data in RECORDS if kind == other]
    elif label == "echo":
        text = f"type={kind} class={query_class} rd={query[2] & 1} additional={query[11]}".encode()
        answers = [record("echo.test", 16, bytes([len(text)]) + text)]
    elif label == "truncated":
        flags |= 0x200
    else:
        authority, additional = [record("test", 6, SOA)], [record("ns.test", 1, bytes([192, 0, 2, 53]))]
    counts = struct.pack(">5H", flags, 1, len(answers), len(authority), len(additional))
    response = query[:2] + counts + query[12 : end + 4] + b"".join(answers + authority + additional)
    return response[:5] if label == "malformed" else response


def dns_stream(connection):
    reader = connection.makefile("rb")
    response = resolve(reader.read(int.from_bytes(reader.read(2), "big")))
    connection.sendall(len(response).to_bytes(2, "big") + response)
    drain(connection)


def spawn(function, *arguments):
    def run():
        try:
            function(*arguments)
        except (OSError, EOFError, ValueError):
            pass  # Many probes are meant to fail.

    threading.Thread(target=run, daemon=True).start()


def accept(listener, handler):
    while True:
        connection = listener.accept()[0]
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        spawn(handler, connection)


TLS12 = ssl.TLSVersion.TLSv1_2
for port, handler in {
    21001: tls(https),
    21002: tls(https, alpn=["h2", "http/1.1"]),
    21003: tls(https, chain="surplus", max_version=TLS12),
    21004: tls(https, chain="expired"),
    21005: tls(https, chain="short-root"),
    21006: tls(https, chain="incomplete"),
    21007: tls(https, chain="self-signed"),
    21008: tls(https, verify=True),
    # Nothing listens on 21009.
    21011: dialogue,
    21012: tls(dialogue),
    21013: dns_stream,
    21014: tls(dns_stream),
    21015: tunnel,
    21016: http2,
    21017: http1,
    21018: tls(https, max_version=TLS12, ciphers="ECDHE-ECDSA-AES128-SHA"),
    21019: tls(https, chain="expired-root"),
}.items():
    spawn(accept, socket.create_server((HOST, port)), handler)

datagrams = socket.socket(type=socket.SOCK_DGRAM)
datagrams.bind((HOST, 21013))
open("ready", "w").close()
while True:
    query, peer = datagrams.recvfrom(4096)
    datagrams.sendto(resolve(query), peer)
