// Package pace compares the nodes of one job with each other to find persistently slow nodes.
//
// Samples are averaged over a window. A node is slow in a window if it is an outlier by the median
// and the median absolute deviation (MAD) of the nodes with the same GPU model, and is also slower
// than that median by a minimum percentage. The package has no clock and does no I/O.
package pace

import (
	"fmt"
	"slices"
	"time"

	"muster/api"
	"muster/job"
)

// outlierMADs is the distance from the median beyond which a value is an outlier. It corresponds to
// the modified z-score of 3.5 that Iglewicz and Hoaglin recommend.
const outlierMADs = 3.5 / 0.6745

// Thresholds decide when a node is a straggler.
type Thresholds struct {
	Percent int // how much longer than the median the node takes for the same work
	Windows int // consecutive windows; windows without a measurement of the node are skipped
}

// signal is a measure of a node's speed.
type signal int

const (
	gpuClock signal = iota
	stepTime
	signalCount
)

// describe returns a message that compares a node's GPU clock or step time with the median of its
// peers. cost and median are in the units of window.cost, where higher means slower.
func (s signal) describe(cost, median float64) string {
	if s == gpuClock {
		return fmt.Sprintf("GPU clock %.0f MHz against a median of %.0f MHz", 1/cost, 1/median)
	}
	round := func(microseconds float64) time.Duration {
		return time.Duration(microseconds * float64(time.Microsecond)).Round(100 * time.Microsecond)
	}
	return fmt.Sprintf("reported step time %v against a median of %v", round(cost), round(median))
}

// window holds the samples of one node in the current window.
type window struct {
	samples          int
	busySamples      int
	clockSum         float64 // MHz, over the busy samples
	steps            float64
	stepMicroseconds float64
}

// cost returns a value that is proportional to the time that the node takes for a unit of work, and
// whether the window has enough samples.
func (w *window) cost(s signal) (float64, bool) {
	if s == gpuClock {
		// A GPU that is mostly idle changes its clock too often for a sample to mean anything.
		return float64(w.busySamples) / w.clockSum, w.busySamples > 0 && 2*w.busySamples >= w.samples
	}
	return w.stepMicroseconds / w.steps, w.steps > 0 && w.stepMicroseconds > 0
}

// streak counts the latest windows that gave the same result for one node and signal. At most one
// of the counts is nonzero.
type streak struct {
	slow     int
	normal   int
	evidence string // of the latest slow window
}

type node struct {
	latest  api.Pace
	window  window
	streaks [signalCount]streak
}

// Comparison tracks the speed of the nodes of one job. The zero value is ready to use. It is not safe
// for concurrent use.
type Comparison struct {
	nodes map[job.NodeID]*node
}

// Add adds a sample of a node to the current window.
func (c *Comparison) Add(id job.NodeID, sample api.Pace) {
	n := c.nodes[id]
	if n == nil {
		if c.nodes == nil {
			c.nodes = map[job.NodeID]*node{}
		}
		n = &node{latest: sample}
		c.nodes[id] = n
	}
	n.window.samples++
	if sample.ClockMHz > 0 {
		n.window.busySamples++
		n.window.clockSum += float64(sample.ClockMHz)
	}
	// The totals start again when the node's daemon restarts.
	if sample.Steps > n.latest.Steps && sample.StepMicroseconds > n.latest.StepMicroseconds {
		n.window.steps += float64(sample.Steps - n.latest.Steps)
		n.window.stepMicroseconds += float64(sample.StepMicroseconds - n.latest.StepMicroseconds)
	}
	n.latest = sample
}

// CloseWindow compares the nodes by the samples since the previous call, and starts a new window.
func (c *Comparison) CloseWindow(t Thresholds) {
	for s := range signalCount {
		byModel := map[string][]*node{}
		for _, n := range c.nodes {
			if _, ok := n.window.cost(s); ok {
				byModel[n.latest.GPUModel] = append(byModel[n.latest.GPUModel], n)
			}
		}
		for _, peers := range byModel {
			if len(peers) >= job.MinComparedNodes {
				compare(peers, s, t)
			}
		}
	}
	for _, n := range c.nodes {
		n.window = window{}
	}
}

// compare updates the streaks of the given nodes, all of which must have a cost for the signal.
func compare(peers []*node, s signal, t Thresholds) {
	costs := make([]float64, len(peers))
	for i, n := range peers {
		costs[i], _ = n.window.cost(s)
	}
	center := median(costs)
	deviations := make([]float64, len(costs))
	for i, cost := range costs {
		deviations[i] = max(cost-center, center-cost)
	}
	limit := center + max(outlierMADs*median(deviations), center*float64(t.Percent)/100)
	for i, n := range peers {
		previous := n.streaks[s]
		if costs[i] > limit {
			n.streaks[s] = streak{slow: previous.slow + 1, evidence: s.describe(costs[i], center)}
		} else {
			n.streaks[s] = streak{normal: previous.normal + 1}
		}
	}
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// Verdict is the state of one node after the latest window. Both IsSlow and IsNormal are false until
// enough windows agree.
type Verdict struct {
	IsSlow   bool // by any signal
	IsNormal bool // by every signal that has been measured
	// Evidence is the latest window's measurement if IsSlow is set.
	Evidence string
}

// Verdict returns the state of a node.
func (c *Comparison) Verdict(id job.NodeID, t Thresholds) Verdict {
	n := c.nodes[id]
	if n == nil {
		return Verdict{}
	}
	measured := 0
	normal := 0
	for _, s := range n.streaks {
		if s.slow >= t.Windows {
			return Verdict{IsSlow: true, Evidence: s.evidence}
		}
		if s.slow+s.normal > 0 {
			measured++
		}
		if s.normal >= t.Windows {
			normal++
		}
	}
	return Verdict{IsNormal: measured > 0 && normal == measured}
}
