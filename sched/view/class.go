package view

import (
	"encoding/binary"
	"strings"

	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
)

// Class is a set of requests that placement cannot tell apart. If one job of a class does not fit,
// no other job of the class fits in the same cycle.
type Class struct {
	Request  *job.Request          // any one of the requests, enlarged by its spare nodes
	Features *partition.Constraint // --constraint
	Prefer   *partition.Constraint // --prefer
	Licenses partition.LicenseRequest
	Version  version.Cluster // that a node must support to read the request; 0 for any
	Invalid  string          // why the request can never be met; empty if it is valid

	// Number is a small integer from 1 that is unique among a view's classes and indexes caches.
	// Zero disables caching across cycles.
	Number int
}

// NewClass returns the class of all requests that have the same ClassKey as r.
func NewClass(r *job.Request) *Class {
	c := &Class{Request: r.WithSpares(), Version: wire.NeedOf(r).Version}
	var err error
	c.Features, err = partition.ParseConstraint(r.Placement.Constraint)
	if err != nil {
		c.Invalid = err.Error()
	}
	c.Prefer, err = partition.ParseConstraint(r.Placement.Prefer)
	if err != nil {
		c.Invalid = err.Error()
	}
	c.Licenses, err = partition.ParseLicenses(r.Licenses)
	if err != nil {
		c.Invalid = err.Error()
	}
	if r.Placement.Sharing == job.ExclusiveMCS {
		c.Invalid = "--exclusive=mcs is not supported; use --exclusive"
	}
	return c
}

// ClassKey returns a string that is equal for two requests if placement cannot tell them apart.
func ClassKey(r *job.Request) string {
	scratch := &struct { // one allocation
		shape job.Request
		coder wire.Coder
		bytes [160]byte
	}{shape: Shape(r.WithSpares())}
	b := scratch.bytes[:0]
	if version.Oldest < version.Newest { // otherwise every node can read every request
		b = binary.AppendUvarint(b, uint64(wire.NeedOf(r).Version))
	}
	return string(scratch.coder.Append(b, &scratch.shape))
}

// Shape returns r without the fields that are known to have no effect on where and how long it may run. A new field
// therefore counts until it is cleared here, which at worst costs time. The result shares its lists with r.
func Shape(r *job.Request) job.Request {
	s := *r

	// Labels, and what the queue and the limits read from each job.
	s.Name, s.Comment, s.AdminComment, s.Extra, s.Cluster, s.SubmitLine = "", "", "", "", "", ""
	s.Account, s.QOS, s.WCKey = "", "", ""
	s.Nice, s.SitePriority, s.Timing.Begin, s.Timing.Deadline, s.Size.LikelyNodes = 0, 0, 0, 0, 0
	s.QOSByAdmin, s.Size.ByAdmin, s.Timing.ByAdmin, s.Timing.ByPolicy, s.Timing.ZeroLimit = false, false, false, false, false
	s.GRES.NodeText, s.GRES.TaskText, s.GRES.Implied = "", "", false

	// How the job is launched, and what happens when it ends.
	s.Batch, s.Mail, s.Cron = job.Batch{}, job.Mail{}, job.Cron{}
	s.Invocation, s.Options, s.Endpoint, s.Container = nil, nil, nil, nil
	s.Interactive, s.Requeue, s.IsRequeueExplicit, s.Expedite, s.NoKill = false, false, false, false, false
	s.KillOnInvalidDep, s.OOMKillStep, s.X11, s.Profile = 0, 0, 0, 0
	s.GRES.Bind, s.GRES.Freq = "", ""

	// Of these, only a part matters.
	s.Placement.StartsContainers = r.UsesContainers()
	if r.Batch.Snapshot != nil {
		s.Batch.Snapshot = &job.Snapshot{}
	}
	s.Recovery = job.RecoveryOptions{SpareNodes: r.Recovery.SpareNodes}
	s.Signal = job.Signal{}
	if r.Signal.Resv {
		s.Signal = job.Signal{Resv: true, Before: r.Signal.Before}
	}
	if r.Staging.HasFiles() {
		s.Staging = job.Staging{In: []string{"*"}}
	}
	if r.HealthTest != nil {
		s.HealthTest = &job.HealthTest{Trigger: r.HealthTest.Trigger}
	}
	if !strings.HasPrefix(r.Placement.Dist, "arbitrary") {
		s.Placement.Dist = ""
	}
	return s
}
