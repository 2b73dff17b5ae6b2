package noded

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"muster/noded/procs"
)

// suspendGraceTime is how long processes may handle SIGTSTP before they are frozen. It is the
// default of Slurm's PreemptParameters=suspend_grace_time.
const suspendGraceTime = 2 * time.Second

// suspend sends SIGTSTP to an attempt and freezes all its processes. An attempt that is not yet
// known to be running is suspended once it starts.
func (n *Node) suspend(ctx context.Context, a *attempt) {
	if a.isLaunching() {
		a.suspended = true
		return
	}
	a.resumePending = false
	if !a.isActive() || a.tracker == nil || a.ending != nil {
		return
	}
	if a.suspended {
		if a.freezeTimer == nil { // the previous noded process may not have got that far
			n.freeze(a, true)
		}
		return
	}
	a.suspended = true
	n.saveSignalState(ctx, a)
	if !n.catchesSIGTSTP(a) {
		n.freeze(a, true)
		return
	}
	n.signal(a, routeSuspend, unix.SIGTSTP, nil)
	a.freezeTimer = n.afterFunc(ctx, a, suspendGraceTime, func() {
		if a.suspended && a.isActive() {
			n.freeze(a, true)
		}
	})
}

// catchesSIGTSTP reports whether any recipient of SIGTSTP has a handler for it. For the others the
// signal has no effect, because their process groups are orphaned (see signal(7) and setpgid(2)).
func (n *Node) catchesSIGTSTP(a *attempt) bool {
	pids := append(n.taskPIDs(a), a.pid)
	if n.settings.SignalChildren {
		all, _ := a.tracker.PIDs() // on failure, the children get no time to react
		pids = append(pids, all...)
	}
	return slices.ContainsFunc(pids, func(pid int) bool { return procs.Catches(pid, unix.SIGTSTP) })
}

// resume thaws a suspended attempt and sends it SIGCONT.
func (n *Node) resume(ctx context.Context, a *attempt) {
	switch {
	case a.isLaunching():
		a.suspended = false
	case !a.isActive() || a.tracker == nil || a.ending != nil:
	case n.isLeaseExpired(a):
		a.resumePending = true // deferred until the leader renews the lease
	default:
		// The leader repeats the request after each reconnect. Thawing again is harmless, and
		// covers a suspension that the launch record lacks.
		wasSuspended := a.suspended
		n.thaw(ctx, a)
		thawSentSIGCONT := a.tracker.FreezerFile() == ""
		if wasSuspended && !thawSentSIGCONT {
			n.signal(a, routeSuspend, unix.SIGCONT, nil)
		}
	}
}

// thaw lets the processes of an attempt run again.
func (n *Node) thaw(ctx context.Context, a *attempt) {
	if a.freezeTimer != nil {
		a.freezeTimer.Stop()
		a.freezeTimer = nil
	}
	n.freeze(a, false)
	if a.suspended {
		a.suspended = false
		n.saveSignalState(ctx, a)
	}
}

func (n *Node) freeze(a *attempt, on bool) {
	if err := a.tracker.Freeze(on); err != nil {
		n.log.Error("failed to suspend or resume job", "job", a.key.Job, "suspend", on, "err", err)
	}
}
