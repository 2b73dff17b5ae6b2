#!/usr/bin/env python3
"""Holds 300 MB of memory for a minute."""
import time

data = b"x" * (300 << 20)
time.sleep(60)
