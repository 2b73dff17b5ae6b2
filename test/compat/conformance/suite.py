#!/usr/bin/env python3
"""Black-box conformance run.  See README.md in this directory.
usage: suite.py [--bin DIR] [--only PATTERN] [-j N] [--slurm22|--slurm26] [--list] [--keep] [--results FILE]"""
import argparse, fnmatch, glob, importlib.util, os, sys, tempfile, threading, time, traceback
here = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path.insert(0, here)
import lib

ap = argparse.ArgumentParser(usage=__doc__)
ap.add_argument("--bin", help="directory put first on PATH")
ap.add_argument("--only", action="append", help="case id, id glob or topic; may be repeated or comma separated")
ap.add_argument("-j", type=int, default=4, help="cases at a time (default 4)")
ap.add_argument("--slurm22", action="store_true", help="the product is Slurm 22.05: skip cases that follow newer documents")
ap.add_argument("--slurm26", action="store_true", help="the product is the real Slurm 26.05: skip what it is known not to do, or cannot without cgroups")
ap.add_argument("--list", action="store_true", help="print the cases and stop")
ap.add_argument("--keep", action="store_true", help="keep the scratch directories")
ap.add_argument("--results", help="also write the result lines to this file")
o = ap.parse_args()
lib.MODE = "22" if o.slurm22 else "26" if o.slurm26 else ""

for f in sorted(glob.glob(os.path.join(here, "cases", "*.py"))):
    name = os.path.splitext(os.path.basename(f))[0]
    spec = importlib.util.spec_from_file_location(name, f)
    m = importlib.util.module_from_spec(spec); spec.loader.exec_module(m)

ids = [c.id for c in lib.CASES]
dup = {i for i in ids if ids.count(i) > 1}
if dup: sys.exit(f"duplicate case ids: {sorted(dup)}")
cases = lib.CASES
if o.only:
    pats = [p for x in o.only for p in x.split(",")]
    cases = [c for c in cases if any(fnmatch.fnmatch(c.id, p) or c.topic == p for p in pats)]
if o.list:
    for c in cases: print(f"{c.id:8} {c.topic:14} {c.text} [{c.man}]" + (f" (expect26: {c.expect26})" if c.expect26 else ""))
    sys.exit(0)
if os.getuid() != 0: sys.exit("suite.py: must be started by root (it changes to the users alice and bob)")

base = tempfile.mkdtemp(prefix="conform.")
os.chmod(base, 0o755)
cond, busy, running = threading.Condition(), set(), 0
tally = {"ok": 0, "FAIL": 0, "skip": 0}
sink = open(o.results, "w") if o.results else None
total = time.time()

def one(c):
    if c.expect26 and o.slurm22: return "skip", f"newer than 22.05: {c.expect26}", 0
    if c.skip26 and o.slurm26: return "skip", c.skip26, 0
    t0, t = time.time(), lib.T(c, base, os.path.abspath(o.bin) if o.bin else None)
    try:
        if "cluster" in c.needs: t.quiet()
        c.fn(t); res, seen = "ok", "; ".join(t.seen)
    except lib.Skip as e: res, seen = "skip", str(e)
    except lib.Fail as e: res, seen = "FAIL", str(e)
    except Exception as e:
        res, seen = "FAIL", "error in case: " + repr(e) + " at " + traceback.format_exc().strip().splitlines()[-3].strip()
    finally: t.close(o.keep)
    return res, seen, time.time() - t0

def fits(c):
    if "cluster" in c.needs: return running == 0
    return "cluster" not in busy and not (set(c.needs) & busy)

# Cases that need the whole cluster run last, one at a time.
todo = sorted(cases, key=lambda c: ("cluster" in c.needs))

def worker():
    global running
    while True:
        with cond:
            while True:
                if not todo: return
                c = next((c for c in todo if fits(c)), None)
                if c and ("cluster" not in c.needs or todo[0] is c or all("cluster" in x.needs for x in todo)): break
                cond.wait()
            todo.remove(c); busy.update(c.needs); running += 1
        res, seen, dt = one(c)
        line = f"{res:4} {c.id} - {c.text} ({c.man})" + (f" [{seen}]" if seen else "")
        with cond:
            tally[res] += 1
            print(line.replace("\n", "\\n") + f" {dt:.1f}s", flush=True)
            if sink: sink.write(line.replace("\n", "\\n") + f" {dt:.1f}s\n"); sink.flush()
            busy.difference_update(c.needs); running -= 1
            cond.notify_all()

ths = [threading.Thread(target=worker) for _ in range(max(1, o.j))]
[t.start() for t in ths]; [t.join() for t in ths]
if not o.keep:
    import shutil; shutil.rmtree(base, ignore_errors=True)
else: print("scratch:", base)
print(f"{tally['ok']} passed, {tally['FAIL']} failed, {tally['skip']} skipped")
sys.exit(1 if tally["FAIL"] else 0)
