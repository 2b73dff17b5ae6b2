package sim

import (
	"muster/job"
	"muster/sched"
	"muster/sched/predict"
	"muster/sched/sim/measure"
	"muster/sched/view"
)

// Estimates are the start times that a pending job was given. A time is 0 if it was given none.
type Estimates struct {
	// Latest is the job's first planned start.
	Latest job.Time
	// Likely is the likely start at the moment when Latest was planned or, if Latest is 0, at
	// submission. It is computed only for the jobs in Setup.LikelySample.
	Likely job.Time
}

// estimator collects the start times that users of the simulated cluster would be told.
type estimator struct {
	stride  int             // every stride-th submission gets a likely start; 0: none does
	history predict.History // run times of the finished jobs
	sampled map[job.ID]bool // pending jobs that get a likely start
	fresh   []job.ID        // sampled jobs submitted since the last cycle
	// pending and starting are keyed by the pending record, which for an array stands for its next
	// task. Estimates move on to running when the state has accepted the start.
	pending, starting, running map[job.ID]Estimates
}

func newEstimator(submissions, sample int) *estimator {
	e := &estimator{
		history:  predict.History{},
		sampled:  map[job.ID]bool{},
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
		e.sampled[id] = true
		e.fresh = append(e.fresh, id)
	}
}

// onPlan records the estimates of the jobs for which plan is the first to have a planned start, and
// of the sampled jobs that it is the first to see.
func (e *estimator) onPlan(v *view.View, now job.Time, plan *sched.Plan) {
	for i := range plan.Starts {
		id := plan.Starts[i].Job
		if estimates, ok := e.pending[id]; ok {
			e.starting[id] = estimates
			delete(e.pending, id)
		}
		delete(e.sampled, id)
	}
	for i := range plan.Diagnoses {
		d := &plan.Diagnoses[i]
		if d.Planned != 0 && e.pending[d.Job].Latest == 0 {
			e.estimate(v, now, d.Job, d.Planned)
		}
	}
	for _, id := range e.fresh {
		if e.sampled[id] && e.pending[id].Latest == 0 {
			e.estimate(v, now, id, 0)
		}
	}
	e.fresh = e.fresh[:0]
}

func (e *estimator) estimate(v *view.View, now job.Time, id job.ID, latest job.Time) {
	estimates := Estimates{Latest: latest}
	if e.sampled[id] {
		estimates.Likely = predict.LikelyStart(v, e.history, now, id, latest)
	}
	e.pending[id] = estimates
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
		e.history.Add(j.Owner.UID, span.End-span.Start-span.Suspended())
	}
	estimates := e.running[j.ID]
	delete(e.running, j.ID)
	return estimates
}

// Accuracy compares the latest and the likely starts with the actual ones, each over the attempts
// that were given one.
func (r *Result) Accuracy() (latest, likely measure.Accuracy) {
	var latestErrors, likelyErrors []int64
	for i := range r.Spans {
		s := &r.Spans[i]
		if s.Told.Latest != 0 {
			latestErrors = append(latestErrors, int64(s.Start-s.Told.Latest)/1000)
		}
		if s.Told.Likely != 0 {
			likelyErrors = append(likelyErrors, int64(s.Start-s.Told.Likely)/1000)
		}
	}
	return measure.SummarizeErrors(latestErrors), measure.SummarizeErrors(likelyErrors)
}
