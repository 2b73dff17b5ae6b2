package profile

import (
	"cmp"

	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/limits"
	"muster/sched/view"
)

// farFuture is later than all time limits, and earlier than view.Never.
const farFuture = limits.FarFuture

// Demand holds necessary conditions for a job to fit. A search uses them to skip start times.
type Demand struct {
	Nodes    *NodeSet
	MinNodes int
	Totals   Totals
	Limit    job.Minutes
	Need     *placement.Requirements
	Licenses *partition.LicenseRequest
	Access   Access
	// NeedsReserve is set if idle GPUs can keep the job off free resources; see placement.Reserve.
	NeedsReserve bool

	// Filter, if not nil, selects the search on the grid, to which the remaining fields apply.
	Filter *Filter
	// MostGPUs is an upper bound on the job's GPUs on a node. It matters only with NeedsReserve.
	MostGPUs int64
	// FirstFit is set if the job takes the first nodes that have room, so that a search need not
	// find the others.
	FirstFit bool
	// Locality is the job's need for nodes that are close together.
	Locality Locality
}

// Totals is a lower bound on the resources that a job takes on all its nodes together. Zero means
// unknown.
type Totals struct{ Cores, GPUs int64 }

// Locality requires MinNodes nodes in one leaf of a topology. The zero value requires nothing.
type Locality struct {
	MinNodes int
	Leaves   int   // number of leaves
	LeafOf   []int // by node
}

// Window bounds a search.
type Window struct {
	From     job.Time // earliest start of interest
	Before   job.Time // only earlier starts are of interest; 0 means no bound
	MaxSteps int      // the search gives up when Profile.Steps reaches this; 0 means no bound
}

// Exhausted reports whether a window's steps are used up.
func (p *Profile) Exhausted(w Window) bool { return w.MaxSteps > 0 && p.Steps >= w.MaxSteps }

// TryFunc reports whether a job can really be placed at a start time. If open is not nil, only the
// nodes in it can have room.
type TryFunc func(start job.Time, open Mask) bool

// searcher finds the earliest start of one demand.
type searcher interface {
	earliest(w Window, try TryFunc) job.Time
}

// EarliestFit returns the earliest start in the window for which try returns true, or view.Never
// if there is none or the steps run out. The last successful call of try is for that start.
func (p *Profile) EarliestFit(d *Demand, w Window, try TryFunc) job.Time {
	var s searcher
	if d.Filter != nil {
		s = &gridScan{profile: p, grid: p.grid, demand: d}
	} else {
		s = &exactSearch{profile: p, demands: []*Demand{d}, skipper: newSkipper(p, d)}
	}
	return s.earliest(w, try)
}

// EarliestCommonFit is like EarliestFit for demands that must start together.
func (p *Profile) EarliestCommonFit(demands []*Demand, w Window, try TryFunc) job.Time {
	w.Before = min(cmp.Or(w.Before, view.Never), p.Horizon())
	s := exactSearch{profile: p, demands: demands}
	return s.earliest(w, try)
}
