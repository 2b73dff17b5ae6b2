// Package faults replays a trace of node faults against one wide job, to estimate how often the job
// is interrupted, how much the fault score helps, and how many spare nodes the job needs.
//
// The model assumes that faults do not depend on whether a node has work.
package faults

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"muster/job"
	"muster/sched/sim/trace"
)

// Day is one day of trace time.
const Day job.Time = 24 * 60 * 60 * 1000

// maxDays bounds the length of a trace.
const maxDays = 100 * 365

// Fault is a period in which a node was out of service.
type Fault struct {
	Node       int // numbered from 0 in order of first appearance
	Start, End job.Time
}

// Trace is the fault history of a cluster.
type Trace struct {
	Faults []Fault // ordered by Start; not empty
	Nodes  int     // number of nodes that have a fault
}

// End returns the start of the last fault, which is where a replay ends.
func (t *Trace) End() job.Time { return t.Faults[len(t.Faults)-1].Start }

// Parse reads a CSV file whose header names the columns start_day, end_day and node, as the
// InfiniteHBD trace does (arXiv 2502.03885). Days count from 0 and may have a fraction. Other
// columns are ignored.
func Parse(data []byte) (*Trace, error) {
	t := &Trace{}
	numbers := map[string]int{}
	err := trace.EachRow(data, []string{"start_day", "end_day", "node"}, func(r *trace.Row) error {
		start, startOK := parseDay(r.Text("start_day"))
		end, endOK := parseDay(r.Text("end_day"))
		if !startOK || !endOK || end < start {
			return fmt.Errorf("days %q to %q: want numbers such as 1.5, from 0 to %d and in ascending order", r.Text("start_day"), r.Text("end_day"), maxDays)
		}
		node := r.Text("node")
		if node == "" {
			return errors.New("the node is missing")
		}
		if _, known := numbers[node]; !known {
			numbers[node] = len(numbers)
		}
		t.Faults = append(t.Faults, Fault{Node: numbers[node], Start: start, End: end})
		return nil
	})
	if err != nil {
		return nil, err
	}
	if len(t.Faults) == 0 {
		return nil, errors.New("the trace has no faults")
	}
	t.Nodes = len(numbers)
	slices.SortStableFunc(t.Faults, func(a, b Fault) int { return cmp.Compare(a.Start, b.Start) })
	return t, nil
}

func parseDay(text string) (job.Time, bool) {
	days, err := strconv.ParseFloat(text, 64)
	return job.Time(days * float64(Day)), err == nil && days >= 0 && days <= maxDays
}
