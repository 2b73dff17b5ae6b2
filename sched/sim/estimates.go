package sim

import (
	"slices"

	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/predict"
	"muster/sched/priority"
	"muster/sched/probe"
	"muster/sched/sim/measure"
	"muster/sched/view"
	"muster/state"
)

// Estimates are the start times that a pending job was given. A time is 0 if it was given none.
type Estimates struct {
	// Latest is the job's first planned start.
	Latest job.Time
	// LikelyFrom and LikelyTo are the range of the likely start at submission. It is computed only for
	// the jobs in Setup.LikelySample.
	LikelyFrom, LikelyTo job.Time
}

// estimator collects the start times that users of the simulated cluster would be told.
type estimator struct {
	stride  int             // every stride-th submission gets a likely start; 0: none does
	history predict.History // run times of the finished jobs
	fresh   []job.ID        // sampled jobs submitted since the last cycle
	// pending and starting are keyed by the pending record, which for an array stands for its next
	// task. Estimates move on to running when the state has accepted the start.
	pending, starting, running map[job.ID]Estimates
}

func newEstimator(submissions, sample int) *estimator {
	e := &estimator{
		history:  predict.History{},
		pending:  map[job.ID]Estimates{},
		starting: map[job.ID]Estimates{},
		running:  map[job.ID]Estimates{},
	}
	if sample > 0 {
		e.stride = (submissions + sample - 1) / sample
	}
	return e
}

// onSubmit records that the submission with the given index in Setup.Tasks created a job.
func (e *estimator) onSubmit(id job.ID, index int) {
	if e.stride > 0 && index%e.stride == 0 {
		e.fresh = append(e.fresh, id)
	}
}

// onPlan records the estimates of the jobs for which plan is the first to have a planned start, and
// of the sampled jobs that it is the first to see.
func (e *estimator) onPlan(snap *state.Snapshot, v *view.View, now job.Time, plan *sched.Plan) {
	for i := range plan.Starts {
		id := plan.Starts[i].Job
		if estimates, ok := e.pending[id]; ok {
			e.starting[id] = estimates
			delete(e.pending, id)
		}
		e.fresh = slices.DeleteFunc(e.fresh, func(fresh job.ID) bool { return fresh == id })
	}
	for i := range plan.Diagnoses {
		d := &plan.Diagnoses[i]
		if estimates := e.pending[d.Job]; d.Planned != 0 && estimates.Latest == 0 {
			estimates.Latest = d.Planned
			e.pending[d.Job] = estimates
		}
	}
	for _, id := range e.fresh {
		estimates := e.pending[id]
		if wait := predict.LikelyWait(&probe.Cache{}, v, e.history, now, id).Before(upperBound(snap, now, plan, id), now); wait.IsKnown() {
			estimates.LikelyFrom = now + wait.Min
			estimates.LikelyTo = now + wait.Max
			e.pending[id] = estimates
		}
	}
	e.fresh = e.fresh[:0]
}

// upperBound returns a job's planned start if muster why calls it the latest, or else 0.
func upperBound(snap *state.Snapshot, now job.Time, plan *sched.Plan, id job.ID) job.Time {
	i := slices.IndexFunc(plan.Diagnoses, func(d sched.Diagnosis) bool { return d.Job == id })
	if i < 0 || plan.Diagnoses[i].Tentative || snap.Cluster().Policy.Priority.TakeTurns {
		return 0
	}
	j := snap.Job(id)
	shortness := feed.NewShortness(snap)
	for _, part := range j.Request.Partitions {
		if factor, applies := shortness.Factor(j, part, now); !applies || factor == priority.One {
			return plan.Diagnoses[i].Planned
		}
	}
	return 0
}

// onStart hands the estimates of a pending record to the job that was started from it.
func (e *estimator) onStart(record, started job.ID) {
	if estimates, ok := e.starting[record]; ok {
		e.running[started] = estimates
		delete(e.starting, record)
	}
}

// onEnd returns the estimates of the attempt that ends with span, and learns its run time.
func (e *estimator) onEnd(j *job.Job, span *Span) Estimates {
	if span.State == job.Completed {
		e.history.Add(j.Owner.UID, span.Earlier+span.End-span.Start-span.Suspended())
	}
	estimates := e.running[j.ID]
	delete(e.running, j.ID)
	return estimates
}

// Accuracy compares the latest and the likely starts with the actual ones, each over the attempts
// that were given one.
func (r *Result) Accuracy() (latest measure.Accuracy, likely measure.Coverage) {
	var latestErrors []int64
	var ranges []measure.PredictedWait
	for i := range r.Spans {
		s := &r.Spans[i]
		if s.Told.Latest != 0 {
			latestErrors = append(latestErrors, int64(s.Start-s.Told.Latest)/1000)
		}
		if s.Told.LikelyTo != 0 {
			ranges = append(ranges, measure.PredictedWait{
				Min:    int64(s.Told.LikelyFrom-s.Submit) / 1000,
				Max:    int64(s.Told.LikelyTo-s.Submit) / 1000,
				Actual: int64(s.Start-s.Submit) / 1000,
			})
		}
	}
	return measure.SummarizeErrors(latestErrors), measure.SummarizeRanges(ranges)
}
