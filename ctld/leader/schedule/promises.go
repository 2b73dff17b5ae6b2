package schedule

import (
	"time"

	"muster/sched"
	"muster/sched/feed"
	"muster/state"
)

// promiseCommitInterval is the minimum time between commits of changed promises. A cycle may move
// many of them slightly earlier, which is not worth a Raft entry each time.
const promiseCommitInterval = 2 * time.Second

// promiseThrottle limits commits of changed promises to one per promiseCommitInterval. A skipped
// change is not lost, because the next cycle starts from the committed promises and finds it
// again. That is not true of preemptions (Promise.HasPreempted), so a plan that preempts is committed
// immediately.
type promiseThrottle struct{ lastCommit time.Time }

// commands returns the promise changes to commit now. If changes are being held back, wait is the
// time until they may be committed; otherwise it is 0.
func (p *promiseThrottle) commands(plan *sched.Plan, snap *state.Snapshot, now time.Time) (list []state.Command, wait time.Duration) {
	change := feed.Promises(plan, snap)
	if change == nil {
		return nil, 0
	}
	if remaining := promiseCommitInterval - now.Sub(p.lastCommit); remaining > 0 && len(plan.Preempt) == 0 {
		return nil, remaining
	}
	p.lastCommit = now
	return []state.Command{change}, 0
}
