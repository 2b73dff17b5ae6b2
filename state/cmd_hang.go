package state

import (
	"fmt"

	"muster/health"
	"muster/job"
	"muster/job/lifecycle"
	"muster/partition"
)

// Run identifies the time that a job runs between its start or a recovery and the next interruption.
type Run struct {
	Job        job.ID `wire:"1"`
	Attempt    uint32 `wire:"2"`
	Generation uint32 `wire:"3"`
}

// RunOf returns the current run of a job that has an allocation.
func RunOf(j *job.Job) Run {
	return Run{Job: j.ID, Attempt: j.Attempt.Number, Generation: j.Alloc.Generation}
}

// WatchedJob returns the job if run is its current run and it must make progress, and nil otherwise.
func (s *Snapshot) WatchedJob(run Run) *job.Job {
	j := s.Job(run.Job)
	if j == nil || !j.ExpectsProgress() || RunOf(j) != run {
		return nil
	}
	return j
}

func staleRun(run Run) Result {
	return Result{Code: Stale, Text: fmt.Sprintf("attempt %d of job %d has been interrupted or has ended", run.Attempt, run.Job)}
}

// FirstProgress reports the first sign of progress of a run, which ends its startup allowance.
type FirstProgress struct {
	Run Run      `wire:"1"`
	At  job.Time `wire:"2"`
}

// Kind implements Command.
func (*FirstProgress) Kind() Kind { return KindFirstProgress }

func (c *FirstProgress) apply(m *Machine) Result {
	if j := m.work.WatchedJob(c.Run); j == nil || j.Alloc.ProgressAt != 0 {
		return staleRun(c.Run)
	}
	r := m.edit(c.Run.Job)
	r.editAlloc().ProgressAt = min(max(c.At, r.Times.Start), m.work.now)
	m.markIncidentsProgress(r, r.Alloc.ProgressAt)
	m.put(r)
	return Result{Jobs: []job.ID{r.ID}}
}

// ReportHang interrupts a run that has shown no progress within its timeout. If one of the job's nodes
// is unresponsive or faulty, the hang counts as a failure of that node. Otherwise the job restarts, is
// requeued or fails; see HangResponse. The nodes stay in service either way.
type ReportHang struct {
	Run          Run      `wire:"1"`
	Evidence     string   `wire:"2"`
	LastProgress job.Time `wire:"3"`
}

// Kind implements Command.
func (*ReportHang) Kind() Kind { return KindReportHang }

func (c *ReportHang) apply(m *Machine) Result {
	if m.work.WatchedJob(c.Run) == nil {
		return staleRun(c.Run)
	}
	r := m.edit(c.Run.Job)
	done := Result{Jobs: []job.ID{r.ID}}
	if n, why := m.work.explainHang(&r.Job); n != nil {
		why.FaultAt = max(why.FaultAt, c.LastProgress)
		m.loseShare(r, n, why, false)
		return done
	}
	why := job.Interruption{Cause: job.CauseHang, Evidence: c.Evidence, FaultAt: min(max(c.LastProgress, r.Times.Start), m.work.now)}
	m.terminate(r, &job.Cancel{Cause: job.CauseHang}, lifecycle.Event{Why: why, At: m.work.now, Comment: "hung: " + c.Evidence})
	m.store(r)
	return done
}

// explainHang returns a node whose silence or fault can have made j hang, or nil if there is none.
func (s *Snapshot) explainHang(j *job.Job) (*partition.Node, job.Interruption) {
	for _, share := range j.Alloc.Workers() {
		n := s.Node(share.Node)
		if n != nil && n.UnresponsiveSince != 0 && share.IsRetained() {
			return n, s.silenceInterruption(n)
		}
	}
	q := s.newInquiry(j, s.now)
	q.least = health.BlamePresent
	if cause := s.explainFailure(q); cause.blame != health.BlameNone {
		return cause.node, conditionInterruption(cause.node, cause.condition)
	}
	return nil, job.Interruption{}
}

// HangResponse returns a phrase for the user, such as "restarting it", that describes the effect of
// ReportHang on j.
func (s *Snapshot) HangResponse(j *job.Job) string {
	n, _ := s.explainHang(j)
	d := s.decide(j, lifecycle.For(job.CauseHang))
	switch {
	case n != nil:
		return "node " + n.Name + " has failed"
	case d.Ending.Action == job.ActionEnd:
		return "not restarting it: " + d.Refusal
	case d.Ending.Action.IsInPlace():
		return "restarting it"
	}
	return "requeueing it"
}
