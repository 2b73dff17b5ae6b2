"""Averages a gradient across all ranks, as a training framework does at each step.

Rank 0 collects the values and sends the mean back. Only the standard library is used.
"""

import os
import socket
import time

rank, size = int(os.environ["SLURM_PROCID"]), int(os.environ["SLURM_NTASKS"])
address = os.environ["MASTER_ADDR"], int(os.environ["MASTER_PORT"])
gradient = float(rank + 1)


def connect():
    """Connects to rank 0, retrying because it may start after the other ranks."""
    end = time.monotonic() + 60
    while True:
        try:
            return socket.create_connection(address, timeout=60)
        except ConnectionRefusedError:
            if time.monotonic() > end:
                raise
            time.sleep(0.05)


if rank == 0:
    with socket.create_server(("", address[1])) as server:
        server.settimeout(60)
        others = [server.accept()[0].makefile("rw") for _ in range(size - 1)]
    mean = (gradient + sum(float(o.readline()) for o in others)) / size
    for other in others:
        print(mean, file=other, flush=True)
else:
    with connect().makefile("rw") as first:
        print(gradient, file=first, flush=True)
        mean = float(first.readline())

# Write the line and its newline together, because all ranks share one output file.
print(f"rank {rank} of {size}: mean {mean}\n", end="", flush=True)
