// Package measure computes standard scheduling metrics, such as wait time, bounded slowdown and
// utilization, from the submit, start and end times of jobs.
package measure

import (
	"math"
	"slices"
)

// Tau is the lower bound on run time in the bounded slowdown, in seconds. It keeps very short jobs
// from dominating the mean (Feitelson, "Metrics for parallel job scheduling and their
// convergence", JSSPP 2001).
const Tau = 10

// Outcome records when a job was submitted and ran. Times are in seconds.
type Outcome struct {
	Submit, Start, End int64
	Procs              int64
	Suspended          int64 // time spent suspended between Start and End
}

// Run returns the job's run time in seconds, excluding suspensions.
func (o *Outcome) Run() int64 { return o.End - o.Start - o.Suspended }

// Wait returns the job's time in the queue, in seconds.
func (o *Outcome) Wait() int64 { return o.Start - o.Submit }

// Turnaround returns the time from submission to completion, in seconds.
func (o *Outcome) Turnaround() int64 { return o.End - o.Submit }

// BoundedSlowdown returns max(1, turnaround / max(run time, Tau)).
func (o *Outcome) BoundedSlowdown() float64 {
	return max(1, float64(o.Turnaround())/float64(max(o.Run(), Tau)))
}

// Summary holds the metrics of a whole schedule. Times are in seconds.
type Summary struct {
	Jobs           int     `json:"jobs"`
	MeanWait       float64 `json:"mean_wait_seconds"`
	MaxWait        int64   `json:"max_wait_seconds"`
	MeanSlowdown   float64 `json:"mean_bounded_slowdown"`
	MaxSlowdown    float64 `json:"max_bounded_slowdown"`
	RMSSlowdown    float64 `json:"rms_bounded_slowdown"`
	MeanTurnaround float64 `json:"mean_turnaround_seconds"`
	MaxTurnaround  int64   `json:"max_turnaround_seconds"`
	Makespan       int64   `json:"makespan_seconds"` // first submission to last completion
	Area           int64   `json:"-"`                // processor-seconds used by all jobs
	FirstSubmit    int64   `json:"-"`
	LastStart      int64   `json:"-"`
}

// Summarize computes the metrics of a list of outcomes. Slowdowns are summed in list order, which
// affects rounding.
func Summarize(list []Outcome) Summary {
	s := Summary{Jobs: len(list)}
	if len(list) == 0 {
		return s
	}
	s.FirstSubmit = math.MaxInt64
	s.LastStart = math.MinInt64
	lastEnd := int64(math.MinInt64)
	var slowdowns, squares float64
	var waits, turnarounds int64
	for i := range list {
		o := &list[i]
		slowdown := o.BoundedSlowdown()
		slowdowns += slowdown
		squares += slowdown * slowdown
		s.MaxSlowdown = max(s.MaxSlowdown, slowdown)
		waits += o.Wait()
		s.MaxWait = max(s.MaxWait, o.Wait())
		turnarounds += o.Turnaround()
		s.MaxTurnaround = max(s.MaxTurnaround, o.Turnaround())
		s.Area += o.Run() * o.Procs
		s.FirstSubmit = min(s.FirstSubmit, o.Submit)
		s.LastStart = max(s.LastStart, o.Start)
		lastEnd = max(lastEnd, o.End)
	}
	n := float64(len(list))
	s.MeanSlowdown = slowdowns / n
	s.RMSSlowdown = math.Sqrt(squares / n)
	s.MeanWait = float64(waits) / n
	s.MeanTurnaround = float64(turnarounds) / n
	s.Makespan = lastEnd - s.FirstSubmit
	return s
}

// Utilization returns the fraction of processor time used between the first submission and the
// last completion.
func (s *Summary) Utilization(procs int) float64 { return utilization(s.Area, procs, s.Makespan) }

// UtilizationToLastStart is like Utilization, but the interval ends at the last start, so the
// result can exceed 1. RLScheduler (SC'20) reports this metric.
func (s *Summary) UtilizationToLastStart(procs int) float64 {
	return utilization(s.Area, procs, s.LastStart-s.FirstSubmit)
}

func utilization(area int64, procs int, length int64) float64 {
	if procs <= 0 || length <= 0 {
		return 0
	}
	return float64(area) / (float64(procs) * float64(length))
}

// Median sorts values and returns their median, or 0 if there are none.
func Median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}
