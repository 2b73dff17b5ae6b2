package steps

import (
	"testing"
	"time"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

func TestStepCheck_GivesUpOnlyOnTheControllersKnowledge(t *testing.T) {
	const timeout = 5 * time.Minute
	var (
		healthy  = service.Presence{HealthyFor: 24 * time.Hour}
		returned = service.Presence{HealthyFor: 10 * time.Second}
		silent   = service.Presence{}
		dead     = service.Presence{IsDead: true}
	)
	tests := []struct {
		name               string
		age                time.Duration
		srun, node         service.Presence
		fromNode, isLaunch bool
		change             func(*stepCheck)
		want               bool
	}{
		{name: "healthy hosts, briefly", age: timeout - time.Second, srun: healthy, node: healthy},
		{name: "healthy hosts for node_timeout", age: timeout, srun: healthy, node: healthy, want: true},
		{name: "silent node", age: time.Hour, srun: healthy, node: silent},
		{name: "node has just returned", age: time.Hour, srun: healthy, node: returned},
		{name: "srun's host has just returned", age: time.Hour, srun: returned, node: healthy, fromNode: true},
		{name: "silent srun", age: time.Hour, srun: silent, node: healthy, fromNode: true},
		{name: "dead srun", age: time.Minute, srun: dead, node: healthy, fromNode: true, want: true},
		{name: "launch on a healthy node", age: connectTimeout, srun: healthy, node: healthy, isLaunch: true, want: true},
		{name: "launch on a silent node", age: time.Hour, srun: healthy, node: silent, isLaunch: true},
		{name: "suspended job", age: time.Hour, srun: healthy, node: healthy, change: func(c *stepCheck) { c.job.State = job.Suspended }},
		{name: "ended step", srun: healthy, node: healthy, change: func(c *stepCheck) { c.step = &job.Step{State: job.Cancelled} }, want: true},
		{name: "node has left", srun: healthy, node: silent, change: func(c *stepCheck) { c.working = nil }, want: true},
		{name: "ended job, silent node", age: time.Minute, srun: healthy, node: silent, change: func(c *stepCheck) { c.job = nil }, want: true},
		{name: "ended job keeps its output", age: time.Hour, srun: silent, node: healthy, fromNode: true, change: func(c *stepCheck) { c.job = nil }},
		{name: "restore", srun: silent, node: silent, change: func(c *stepCheck) { c.req.History = 77 }, want: true},
	}
	for _, tt := range tests {
		c := &stepCheck{
			snap: state.New().Snapshot(), req: &api.StepCheckRequest{FromNode: tt.fromNode}, now: 1 << 40, nodeTimeout: timeout, srun: tt.srun,
			job: &job.Job{State: job.Running}, working: map[string]bool{"n1": true},
		}
		if tt.change != nil {
			tt.change(c)
		}
		if got := c.whyLost(api.Disconnection{Node: "n1", AgeMS: uint64(tt.age.Milliseconds()), IsLaunch: tt.isLaunch}, tt.node); (got != "") != tt.want {
			t.Errorf("%s: reason is %q, want one: %t", tt.name, got, tt.want)
		}
	}
}
