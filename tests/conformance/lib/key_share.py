"""Which key exchange a TLS server chooses. It sends its own ClientHello, because Debian 12's clients have no ML-KEM.

  key_share.py KVD     starts this program, and fails unless both of its ports choose X25519MLKEM768
"""
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import time

X25519, HYBRID = 0x001D, 0x11EC


def number(value, size=2):
    return value.to_bytes(size, "big")


def vector(data, size=2):
    return number(len(data), size) + data


def client_hello():
    """Of TLS 1.3 (RFC 8446, 4.1.2), with a key share for both groups, as Go and browsers send it."""
    base_point = bytes([9]) + bytes(31)
    shares = {HYBRID: bytes(1184) + base_point, X25519: base_point}  # zeros are a valid key of ML-KEM-768
    extensions = {
        43: vector(number(0x0304), 1),  # supported_versions
        13: vector(b"".join(map(number, (0x0403, 0x0503, 0x0603, 0x0804)))),  # signature_algorithms: ECDSA and RSA-PSS
        10: vector(b"".join(map(number, shares))),  # supported_groups
        51: vector(b"".join(number(group) + vector(share) for group, share in shares.items())),  # key_share
    }
    hello = (number(0x0303) + os.urandom(32) + vector(b"", 1) + vector(number(0x1301)) + vector(b"\0", 1)
             + vector(b"".join(number(kind) + vector(data) for kind, data in extensions.items())))
    return b"\x16" + number(0x0301) + vector(b"\x01" + vector(hello, 3))


def check_hybrid(host, port):
    with socket.create_connection((host, port), timeout=60) as connection, connection.makefile("rb") as answer:
        connection.sendall(client_hello())
        head = answer.read(5)
        hello = answer.read(int.from_bytes(head[3:], "big"))
    assert head[:1] == b"\x16" and hello[:1] == b"\x02", f"port {port} sends no ServerHello: {(head + hello).hex()}"
    # The server's share has a ciphertext of 1,088 bytes, and a point of 32.
    key_share = number(51) + number(1124) + number(HYBRID) + number(1120)
    assert key_share in hello, f"port {port} does not choose X25519MLKEM768: {hello.hex()}"


def check_program(kvd):
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        ports = [one.getsockname()[1], other.getsockname()[1]]
    client, peer = (f"https://127.0.0.1:{port}" for port in ports)
    with tempfile.TemporaryDirectory() as directory, open(f"{directory}/log", "w", encoding="utf-8") as log:
        command = [kvd, f"--data-dir={directory}/data", "--auto-tls", "--peer-auto-tls", f"--listen-client-urls={client}",
                   f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                   f"--initial-cluster=default={peer}"]
        member = subprocess.Popen(command, env={}, stdout=log, stderr=log)
        try:
            deadline = time.monotonic() + 120
            while "ready to serve client requests" not in (said := pathlib.Path(log.name).read_text(encoding="utf-8")):
                if member.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"{kvd} does not serve:\n{said}")
                time.sleep(0.05)
            for port in ports:
                check_hybrid("127.0.0.1", port)
        finally:
            member.kill()
            member.wait()
    print(f"{kvd} chooses X25519MLKEM768 on both ports")


if __name__ == "__main__":
    check_program(sys.argv[1])
