package liveness

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/internal/clock"
	"muster/job"
	"muster/state"
	"muster/test/framework/statetest"
)

// nodesHeardAt were all last heard at the same time.
type nodesHeardAt struct {
	Nodes
	at time.Time
}

func (n nodesHeardAt) LastHeard(string) time.Time { return n.at }

func TestHostMonitor_EndsOnlyTheAllocationsOfDeadHosts(t *testing.T) {
	const timeout = 300 * time.Second
	login := job.Host{Role: "login", Name: "l1", BootID: "first"}
	rebooted := job.Host{Role: "login", Name: "l1", BootID: "second"}
	tests := []struct {
		name       string
		massOutage bool
		later      *job.Host // sends heartbeats after the silence
		silence    time.Duration
		want       job.State
	}{
		{"short outage", false, &login, timeout - 20*time.Second, job.Pending},
		{"long outage", false, nil, timeout, job.Cancelled},
		{"reboot", false, &rebooted, 10 * time.Second, job.Cancelled},
		{"mass outage", true, &login, 5 * timeout, job.Pending},
		{"endless mass outage", true, nil, massOutageFactor * timeout, job.Cancelled},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := statetest.NewCluster(t, 4, func(c *settings.Cluster) { c.Timers.NodeTimeout = 300 })
				held := c.Submit(job.Request{Interactive: true, Holder: &login})[0]
				noShell := c.Submit(job.Request{Interactive: true})[0]
				env := &task.Env{Core: c, Clock: clock.System{}, Log: slog.New(slog.DiscardHandler), Commit: c.Commit}
				m := NewHostMonitor(env, nodesHeardAt{at: time.Now()})
				m.RecordHeartbeat(login)
				if tt.massOutage {
					c.MustApply(&state.NodeUnresponsive{Nodes: []job.NodeID{1, 2, 3}})
				}
				go m.Run(t.Context())
				time.Sleep(tt.silence)
				if tt.later == &login { // the nodes are a little faster
					c.MustApply(&state.NodeUnresponsive{Nodes: []job.NodeID{1, 2, 3}, Responding: true})
					time.Sleep(10 * time.Second)
				}
				for range time.Minute / api.HostHeartbeatInterval {
					if tt.later != nil {
						m.RecordHeartbeat(*tt.later)
					}
					time.Sleep(api.HostHeartbeatInterval)
				}
				if got, other := c.Snapshot().Job(held).State, c.Snapshot().Job(noShell).State; got != tt.want || other != job.Pending {
					t.Errorf("the allocation is %s and that of --no-shell %s, want %s and PENDING", got, other, tt.want)
				}
			})
		})
	}
}
