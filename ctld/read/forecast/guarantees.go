package forecast

import (
	"context"
	"sync"
	"time"

	"muster/sched/probe"
	"muster/sched/quota"
	"muster/sched/view"
	"muster/state"
)

const (
	// maxFreshReport is the number of nodes and allocations up to which a report is cheap enough to make
	// for every snapshot.
	maxFreshReport = 2000
	// reportLifetime is how long callers share a larger report, unless the accounts change.
	reportLifetime = 5 * time.Second
)

// reportCache holds the latest report on guarantees.
type reportCache struct {
	workspace workspace // without pending jobs

	mu            sync.Mutex
	report        *quota.Report // nil before the first
	index, serial uint64        // of its snapshot and account registry
	sharedUntil   time.Time
}

// Guarantees returns the scheduler's figures on guarantees, which the caller must not modify. It needs only
// this controller's state. On a large cluster, they may be reportLifetime old.
func (f *Forecaster) Guarantees() *quota.Report {
	c := &f.guarantees
	c.mu.Lock()
	defer c.mu.Unlock()
	snap := f.state.Snapshot()
	serial := snap.Registry().Serial
	if c.report != nil && c.serial == serial && (c.index == snap.Index() || f.clock.Now().Before(c.sharedUntil)) {
		return c.report
	}
	size := 0
	// Other callers wait for the same report, so it is not canceled, and use cannot fail.
	_ = c.workspace.use(context.Background(), func() *state.Snapshot { return snap }, func(v *view.View, _ *probe.Cache) {
		c.report = probe.ReportGuarantees(v, f.state.Now())
		for i := range v.Nodes {
			size += 1 + len(v.Nodes[i].Allocs)
		}
	})
	c.index, c.serial = snap.Index(), serial
	if size > maxFreshReport {
		c.sharedUntil = f.clock.Now().Add(reportLifetime)
	}
	return c.report
}
