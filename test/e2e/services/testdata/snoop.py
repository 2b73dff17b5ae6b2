"""Connect to local ports, and print "refused" or "open" for each.

A ZeroMQ PULL socket is left out, because it never sends a message. ipykernel has one for the output of forked
processes, and drops whatever arrives there without its secret.
"""
import socket
import sys

GREETING = (b"\xff" + bytes(8) + b"\x7f\x03\x00NULL").ljust(64, b"\0")  # ZMTP 3.0

for port in sys.argv[1:]:
    try:
        with socket.create_connection(("127.0.0.1", int(port)), timeout=5) as conn:
            conn.sendall(GREETING)
            if not conn.makefile("rb").read(92).endswith(b"PULL"):
                print("open", port)
    except ConnectionRefusedError:
        print("refused")
    except OSError:
        print("open", port)
