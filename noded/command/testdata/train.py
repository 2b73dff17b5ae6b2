# The program behind the dumps in this directory. Ranks 0 and 1 ran on n1, and ranks 2 and 3 on n2.
import sys, threading, time


def heartbeat():
    threading.Event().wait()


def step(rank):
    if rank == 3:
        threading.Semaphore(0).acquire()
    time.sleep(600)


threading.Thread(target=heartbeat, daemon=True).start()
step(int(sys.argv[1]))
