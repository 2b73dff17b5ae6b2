"""Runs a trainer unchanged, and logs the step count in its optimizer's state, which only a checkpoint restores."""

import os
import runpy
import sys
import time

from torch.optim.optimizer import register_optimizer_step_post_hook, register_optimizer_step_pre_hook

FULL_SPEED_STEPS = 52


def steps_of(optimizer):
    return max((int(state["step"]) for state in optimizer.state.values()), default=0)


def throttle(optimizer, *_):
    if steps_of(optimizer) >= FULL_SPEED_STEPS and os.path.exists("throttle"):
        time.sleep(1)


def log(optimizer, *_):
    if os.environ["SLURM_PROCID"] == "0":
        with open("steps." + os.environ.get("SLURM_RESTART_COUNT", "0"), "a") as file:
            file.write(f"{steps_of(optimizer)}\n")


register_optimizer_step_pre_hook(throttle)
register_optimizer_step_post_hook(log)
runpy.run_path(sys.argv[1], run_name="__main__")
