package attempt

import (
	"sync"
	"sync/atomic"

	"muster/api/pb"
)

// An attempt that ends for a restart in place is parked: it stays in the Finishing phase, with its launch record and its
// scratch directory but nothing else. When the leader gives it up, either the next attempt has taken over the directory,
// or the results are staged out as at any other end.

// dataState tracks what becomes of an attempt's scratch directory.
type dataState struct {
	decided     chan struct{} // closed by the first termination
	markDecided func()
	isFinal     atomic.Bool // a termination without KeepData has arrived
	isParked    bool
	isReleasing bool // the parked attempt is being released
	hasStarted  bool // the attempt has been launched, so it answers for an inherited directory
}

func (d *dataState) init() {
	d.decided = make(chan struct{})
	d.markDecided = sync.OnceFunc(func() { close(d.decided) })
}

// mayPark reports whether a finishing attempt has data that a restart in place could use. Only attempts with a lease
// restart in place.
func (a *runner) mayPark(o *outcome) bool {
	hasData := a.hooks.OwnsData() && (a.data.hasStarted || a.hooks.InheritsData())
	hasFailed := o.failed || o.nodeFault || o.inconclusive
	return hasData && !hasFailed && a.launch.LeaseS != 0
}

// decideData applies a termination to the attempt's data.
func (a *runner) decideData(e *pb.Termination) {
	if !e.KeepData {
		a.data.isFinal.Store(true)
	}
	a.data.markDecided()
	a.releaseParked()
}

// parkOrRelease reports the end of an attempt that may be parked, and waits for the leader's answer, because only the
// leader knows whether the job restarts. It runs outside the event loop.
func (a *runner) parkOrRelease(o *outcome, r *pb.Report) {
	r = a.reportEndFirst(r)
	a.runBackground(func() {
		select {
		case <-a.data.decided:
		case <-a.set.ctx.Done():
			return
		}
		r.AtMs = a.clock.now()
		r.Parked = !a.data.isFinal.Load()
		if r.Parked {
			a.cleanUp(o, r)
		} else {
			a.transferOut(o, r)
		}
	})
}

// park sends the report of an attempt whose hooks have been parked.
func (a *runner) park(r *pb.Report) {
	a.data.isParked = true
	a.set.cfg.Shepherd.Release(a.key)
	a.saved.Store(a.state())
	a.runBackground(func() {
		if err := a.set.cfg.Records.Update(a.launch.Attempt, a.saved.Load); err != nil {
			a.set.cfg.Log.Error("failed to update launch record; a restart may repeat the epilog", "job", a.key.Job, "err", err)
		}
		a.post(func() {
			a.report(r)
			a.releaseParked()
		})
	})
}

// releaseParked releases a parked attempt that the leader has given up. While the next attempt is being prepared, it
// stays, so that the directory has an owner even if noded restarts.
func (a *runner) releaseParked() {
	if !a.data.isParked || a.data.isReleasing || !a.data.isFinal.Load() {
		return
	}
	var hasHeir, hasStarted bool
	for _, next := range a.set.runners {
		isLater := next.key.Job == a.key.Job && next.key.Attempt > a.key.Attempt
		if isLater && next.hooks.InheritsData() && next.hooks.Dir == a.hooks.Dir {
			hasHeir = true
			hasStarted = hasStarted || next.data.hasStarted
		}
	}
	if hasHeir && !hasStarted {
		return
	}
	a.data.isReleasing = true
	if hasHeir {
		a.report(&pb.Report{Released: true, AtMs: a.clock.now()})
		return
	}
	a.runStageOut(func(unsaved *pb.UnsavedResults) {
		a.set.tearDownHooks(a.hooks)
		if a.set.ctx.Err() == nil {
			r := &pb.Report{Released: true, AtMs: a.clock.now(), Unsaved: unsaved}
			a.hooks.DescribeRelease(r)
			a.postReport(r)
		}
	})
}

// releasePredecessors lets the attempts from which this one has its directory go, once it has started or is gone.
func (a *runner) releasePredecessors() {
	if !a.hooks.InheritsData() {
		return
	}
	for _, other := range a.set.runners {
		other.releaseParked()
	}
}
