"""Trains with two data loader workers until SIGUSR1 or SIGTERM arrives, then saves a checkpoint."""
import os
import signal
import time
from pathlib import Path

import torch
from torch.utils.data import DataLoader, TensorDataset

torch.set_num_threads(1)
model = torch.nn.Linear(4, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
batches = iter(DataLoader(TensorDataset(torch.randn(100_000, 4)), num_workers=2))


def train_step():
    (x,) = next(batches)
    optimizer.zero_grad()
    model(x).square().mean().backward()
    optimizer.step()


train_step()
# The workers are already running, so they do not inherit the handlers and a signal would kill them.
received = []
for number in signal.SIGUSR1, signal.SIGTERM:
    signal.signal(number, lambda number, _: received.append(signal.Signals(number).name))
job = os.environ["SLURM_JOB_ID"]
Path(f"ready.{job}").touch()
while not received:
    train_step()
    time.sleep(0.05)
for _ in range(20):  # more batches than the workers have prefetched
    train_step()
torch.save(model.state_dict(), f"checkpoint.{job}")
print("saved", sorted(torch.load(f"checkpoint.{job}")), "after", *received)
