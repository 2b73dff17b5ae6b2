"""A trainer that saves when it gets SIGUSR1 or SIGTERM, for launchers_test.go.

The first attempt trains until it is warned. A later one resumes and finishes. Each appends what happens
to the file events.ATTEMPT.
"""

import argparse
import os
import signal
import time
from pathlib import Path

import torch

ATTEMPT = int(os.environ.get("SLURM_RESTART_COUNT", 0))
SAVE_SECONDS = 2


def note(event):
    with open(f"events.{ATTEMPT}", "a") as file:
        file.write(event + "\n")


def is_running(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


def train(rank, workers):
    warnings = []
    trainer_pid = os.getpid()

    def on_warning(*_):  # forked workers inherit it
        warnings.append(True)
        note(f"signaled {rank}" if os.getpid() == trainer_pid else "worker signaled")

    signal.signal(signal.SIGUSR1, on_warning)
    signal.signal(signal.SIGTERM, on_warning)

    model = torch.nn.Linear(4, 1)
    checkpoint = Path(f"checkpoint.{rank}")
    if ATTEMPT > 0:
        if checkpoint.exists():
            saved = torch.load(checkpoint)
            model.load_state_dict(saved["model"])
            note(f"resumed {rank} {saved['step']}")
        return

    data = torch.utils.data.TensorDataset(torch.randn(100_000, 4))
    loader = torch.utils.data.DataLoader(data, num_workers=2 if workers == "fork" else 1, multiprocessing_context=workers)
    batches = iter(loader)
    step = 0
    while not warnings:
        model(*next(batches)).square().sum().backward()
        with torch.no_grad():
            for parameter in model.parameters():
                parameter -= 0.01 * parameter.grad
        model.zero_grad()
        step += 1
        if step == 3:
            note(f"training {rank}")
        time.sleep(0.1)

    time.sleep(SAVE_SECONDS)
    for _ in range(10):  # more than were prefetched, so this fails if a worker has died
        next(batches)
    if Path("helper.pid").exists() and not is_running(int(Path("helper.pid").read_text())):
        note("helper died")
    torch.save({"step": step, "model": model.state_dict()}, checkpoint)
    note(f"saved {rank} {step}")
    print("checkpoint written", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--workers", choices=["fork", "spawn"], default="fork")
    parser.add_argument("--spawn-ranks", type=int)
    variables = ("RANK", "OMPI_COMM_WORLD_RANK", "SLURM_PROCID")
    parser.add_argument("--rank", type=int, default=next((os.environ[v] for v in variables if v in os.environ), 0))
    args = parser.parse_args()
    if args.spawn_ranks:
        torch.multiprocessing.spawn(train, args=(args.workers,), nprocs=args.spawn_ranks)
    else:
        train(args.rank, args.workers)
