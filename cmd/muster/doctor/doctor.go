// Package doctor implements muster doctor, which checks a host and its cluster for common
// installation mistakes and explains how to fix them.
package doctor

import (
	"context"
	"time"

	"muster/api"
	v1 "muster/api/v1"
	"muster/cmd/muster/setup"
)

// Doctor holds the inputs of a check.
type Doctor struct {
	Host   *setup.Host
	Client *api.Client // connected to this host's agent; nil checks only this host
	Users  []string    // users whose IDs to compare; empty selects some
}

// Timeouts of the RPCs. The leader bounds the check of the hosts to less than checkTimeout.
const (
	queryTimeout = 5 * time.Second
	checkTimeout = 30 * time.Second
)

// Run performs the checks. It takes less than a minute, even if hosts do not respond.
func (d *Doctor) Run(ctx context.Context) *Report {
	r := &Report{DoctorReport: v1.DoctorReport{Host: setup.ShortHostName(), Findings: []v1.DoctorFinding{}}}
	installation := d.checkHost(ctx, r)
	if d.Client != nil {
		d.checkCluster(ctx, r, installation.Controllers)
	}
	r.finish()
	return r
}
