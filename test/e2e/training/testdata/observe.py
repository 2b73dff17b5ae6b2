"""Runs a PyTorch script unchanged, with the presence log, the throttle and the crash of standin_test.go."""

import itertools
import os
import runpy
import sys
import threading
import time

from torch.optim.optimizer import register_optimizer_step_post_hook

FULL_SPEED_STEPS = 12
steps = itertools.count(1)


def log_presence():
    env = os.environ
    run = env.get("SLURM_RESTART_COUNT", "0") + "." + env["SLURM_STEP_ID"]
    line = f"{run} {env['SLURM_PROCID']} {env['SLURMD_NODENAME']} {os.getpid()} {env['SLURM_JOB_NODELIST']}\n"
    log = os.open("presence.log", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
    while True:
        os.write(log, line.encode())
        time.sleep(0.1)


def throttle(*_):
    if next(steps) > FULL_SPEED_STEPS and os.path.exists("throttle"):
        time.sleep(0.4)


def crash(*_):
    if os.environ["SLURM_PROCID"] == "1" and "SLURM_RESTART_COUNT" not in os.environ and os.path.exists("crash"):
        raise RuntimeError("a collective has failed")


threading.Thread(target=log_presence, daemon=True).start()
register_optimizer_step_post_hook(throttle)
register_optimizer_step_post_hook(crash)
runpy.run_path(sys.argv[1], run_name="__main__")
