package ctld

import (
	"maps"
	"slices"
	"sync"

	"muster/internal/wire"
	"muster/job"
	"muster/sched"
)

// verdicts is the scheduler's last word on each waiting job, on the leader and,
// a little later, on the followers.
type verdicts struct {
	mu      sync.RWMutex
	jobs    map[job.ID]sched.Diagnosis
	listed  []sched.Diagnosis // the same in the order of the queue; nil if they have come from another controller
	version uint64            // counts the tables that were set here
	news    [][]job.ID        // in which jobs each of the last tables differs from the one before it
}

// newsKept is how many tables back it is known what has changed: followers ask twice a second.
const newsKept = 16

func (v *verdicts) get(id job.ID) (sched.Diagnosis, bool) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	w, ok := v.jobs[id]
	return w, ok
}

// set takes in a whole table of the leader.
func (v *verdicts) set(jobs map[job.ID]sched.Diagnosis) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.jobs = jobs
	v.listed = nil
	v.news = nil
	v.version++
}

// show takes in a plan of this controller. waits tells whether a job is pending.
func (v *verdicts) show(plan *sched.Plan, waits func(job.ID) bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	old := v.all()
	v.listed = plan.Standing(old, waits)
	changed, news := sched.Differences(old, v.listed)
	if len(changed)+len(news) == 0 {
		return
	}
	v.beginChange()
	for _, id := range news {
		delete(v.jobs, id)
	}
	for _, w := range changed {
		v.jobs[w.Job] = w
		news = append(news, w.Job)
	}
	v.news = append(v.news, news)
	if len(v.news) > newsKept {
		v.news = slices.Delete(v.news, 0, 1)
	}
}

// all lists the table, for who holds the lock. Nobody changes the list.
func (v *verdicts) all() []sched.Diagnosis {
	if v.listed != nil {
		return v.listed
	}
	return slices.Collect(maps.Values(v.jobs))
}

// beginChange readies the table for its next version.
func (v *verdicts) beginChange() {
	if len(v.jobs) == 0 { // a map does not shrink
		v.jobs = map[job.ID]sched.Diagnosis{}
	}
	v.version++
}

// verdictNews brings a follower's table up to a version.
type verdictNews struct {
	version uint64
	full    bool // list is the whole table
	list    []sched.Diagnosis
	gone    []uint32 // jobs that have no verdict any more
}

// since tells what has changed since an earlier version: all, if nobody remembers that or it is 0.
func (v *verdicts) since(version uint64) (d verdictNews) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	d.version = v.version
	tables := v.version - version
	d.full = version == 0 || tables > uint64(len(v.news))
	if d.full {
		d.list = v.all()
		return d
	}
	ids := slices.Concat(v.news[uint64(len(v.news))-tables:]...)
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if w, ok := v.jobs[id]; ok {
			d.list = append(d.list, w)
		} else {
			d.gone = append(d.gone, uint32(id))
		}
	}
	return d
}

// change takes in what is new since the table that is here.
func (v *verdicts) change(list []verdict, gone []uint32) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.beginChange()
	v.listed = nil
	v.news = nil
	for _, w := range list {
		v.jobs[w.Job] = w.Diagnosis
	}
	for _, id := range gone {
		delete(v.jobs, job.ID(id))
	}
}

// publish shows the verdicts of a plan to readers.
func (c *Controller) publish(plan *sched.Plan) {
	c.words.show(plan, c.store.Snapshot().Waits)
}

// verdictList is verdicts on the wire.
type verdictList struct{ Verdicts []verdict }

// Code implements wire.Message.
func (l *verdictList) Code(w *wire.Coder) { wire.Slice(w, 1, &l.Verdicts) }

type verdict struct{ sched.Diagnosis }

// Code implements wire.Message.
func (v *verdict) Code(w *wire.Coder) {
	wire.Uint(w, 1, &v.Job)
	codeWhys(w, 2, &v.Reasons)
	wire.Int(w, 3, &v.Planned)
	wire.Ints(w, 4, &v.Nodes)
}

// codeWhys codes the reasons through a type that has a codec.
func codeWhys(w *wire.Coder, n int, list *[]sched.PendingReason) {
	var coded []why
	if !w.Decoding() {
		for _, x := range *list {
			coded = append(coded, why{x})
		}
	}
	wire.Slice(w, n, &coded)
	if w.Decoding() {
		for _, x := range coded {
			*list = append(*list, x.PendingReason)
		}
	}
}

type why struct{ sched.PendingReason }

// Code implements wire.Message.
func (x *why) Code(w *wire.Coder) {
	wire.Uint(w, 1, &x.Reason)
	w.String(2, &x.Detail)
}
