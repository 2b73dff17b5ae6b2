package sched

import (
	"encoding/binary"
	"strings"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// Class is the shape of requests that the planner need not tell apart: what one
// job of a class cannot get, no other gets in the same cycle.
type Class struct {
	Request  *job.Request // of one of them
	Features *partition.Constraint
	Prefer   *partition.Constraint // of nodes that are taken first, if there are any
	Licenses partition.LicenseRequest
	Bad      string // why the request can never be met, "" if it is sound
	// Number is another one for each class of a view, from 1 on and with few gaps, so that
	// classes are found by it; 0: not numbered. A plan is the same without.
	Number int
}

// NewClass works out what is common to all requests of the same Key.
func NewClass(r *job.Request) *Class {
	c := &Class{Request: r}
	var err error
	if c.Features, err = partition.ParseConstraint(r.Placement.Constraint); err != nil {
		c.Bad = err.Error()
	}
	if c.Prefer, err = partition.ParseConstraint(r.Placement.Prefer); err != nil {
		c.Bad = err.Error()
	}
	if c.Licenses, err = partition.ParseLicenses(r.Licenses); err != nil {
		c.Bad = err.Error()
	}
	if r.Placement.Sharing == job.ExclusiveMCS {
		c.Bad = "--exclusive=mcs is not supported; use --exclusive"
	}
	return c
}

// Key is equal for two requests when placement cannot tell them apart.
func Key(r *job.Request) string {
	b := make([]byte, 0, 160)
	s := &r.Size
	flags := bit(s.Overcommit, 0) | bit(r.Placement.Contiguous, 1) | bit(r.Placement.Spread, 2) | bit(r.Placement.UseMinNodes, 3) | bit(r.Staging.HasFiles(), 4) | bit(r.Reboot, 5)
	for _, n := range [...]uint64{
		uint64(s.MinNodes), uint64(s.MaxNodes), uint64(s.Tasks), uint64(s.CPUsPerTask), uint64(s.TasksPerNode),
		uint64(s.TasksPerCore), uint64(s.TasksPerSocket), uint64(s.TasksPerGPU), uint64(s.MinCPUsPerNode), uint64(s.MinCPUs),
		uint64(s.SocketsPerNode), uint64(s.CoresPerSocket), uint64(s.ThreadsPerCore), uint64(s.CoreSpec), uint64(s.ThreadSpec),
		uint64(r.Memory.Per), r.Memory.MB, uint64(r.GRES.CPUsPerGPU), uint64(r.Placement.Sharing), r.Placement.TmpDiskMB, flags,
		uint64(r.Timing.Limit), uint64(r.Timing.MinLimit), uint64(r.Placement.Switches), uint64(r.Placement.SwitchWait), uint64(r.Placement.Segment), uint64(len(s.NodeCounts)),
	} {
		b = binary.AppendUvarint(b, n)
	}
	for _, n := range s.NodeCounts {
		b = binary.AppendUvarint(b, uint64(n))
	}
	for _, spec := range [...]gres.Spec{r.GRES.PerNode, r.GRES.PerJob, r.GRES.PerSocket, r.GRES.PerTask} {
		b = appendText(b, spec.String())
	}
	for _, text := range [...]string{r.Placement.Constraint, r.Placement.Prefer, r.Placement.Hint, r.Licenses, r.Reservation, r.GRES.Flags} {
		b = appendText(b, text)
	}
	for _, list := range [...][]string{r.Partitions, r.Placement.Nodes, r.Placement.Exclude} {
		b = appendText(b, strings.Join(list, ","))
	}
	if r.Signal.Resv {
		b = binary.AppendUvarint(b, uint64(r.Signal.Before))
	}
	return string(b)
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func bit(on bool, n int) uint64 {
	if on {
		return 1 << n
	}
	return 0
}
