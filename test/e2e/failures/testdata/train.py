"""Usage: train.py RANK FAULT. All ranks reduce a tensor repeatedly, until the given one has the fault."""
import atexit
import ctypes
import datetime
import os
import sys
import time

faulty, fault = int(sys.argv[1]), sys.argv[2]
if fault == "import":
    import missing_package

import torch
import torch.distributed as dist

rank = int(os.environ.get("RANK") or os.environ["SLURM_PROCID"])
size = int(os.environ.get("WORLD_SIZE") or os.environ["SLURM_NTASKS"])
dist.init_process_group("gloo", init_method="file://" + os.environ["STORE"], rank=rank, world_size=size)
group = dist.new_group(timeout=datetime.timedelta(seconds=10)) if fault == "stall" else None
for step in range(1000):
    dist.all_reduce(torch.ones(4), group=group)
    print("rank", rank, "step", step, flush=True)
    if rank != faulty or step < 2:
        continue
    if fault == "slow-exit":  # the peers fail and exit first
        atexit.register(time.sleep, 8)
        atexit.register(dist.destroy_process_group)
    if fault in ("shape", "slow-exit"):
        torch.ones(2, 3) @ torch.ones(2, 3)
    if fault == "oom":
        raise torch.OutOfMemoryError("CUDA out of memory. Tried to allocate 2.00 GiB. GPU 0 has a total capacity of 79.15 GiB")
    if fault == "cuda":
        torch.ones(1).cuda()
    if fault == "segv":
        ctypes.string_at(0)
    if fault == "stall":
        time.sleep(600)
    os._exit(5 if fault == "exit" else 0)
