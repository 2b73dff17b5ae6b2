package lease

import (
	"testing"
	"time"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/version"
	"muster/noded/attempt/lifecycle"
	"muster/noded/hook"
	"muster/noded/shepherd"
	"muster/test/framework/hooktest"
)

// node logs the provider's requests, and has its clock since boot.
type node struct {
	*hooktest.Runner
	provider *Provider
	now      time.Duration
}

func (n *node) Renew(r *shepherd.Renewal)         { n.Logf("renew, keep %v", r.KeepFrozen) }
func (n *node) AddLease(l *shepherd.AttemptLease) { n.Logf("add %v", l.Lease.Duration) }
func (n *node) Release(...shepherd.Key)           { n.Logf("release") }

func (n *node) NewestVersion() version.Cluster { return version.Newest }

func (n *node) SetWitnesses(encoded []byte) {
	n.provider.SetVouching(shepherd.Vouching{Witnesses: encoded})
}

func (n *node) Vouch(from int64) {
	n.provider.SetVouching(n.provider.vouching.Continued(from, n.provider.renewed, int64(n.now)))
}

func start(t *testing.T, seconds uint32) *node {
	return launch(t, &pb.Launch{Attempt: &pb.Attempt{Job: 7}, LeaseS: seconds})
}

func launch(t *testing.T, l *pb.Launch) *node {
	n := &node{now: time.Hour}
	n.provider = &Provider{
		Shepherd: n, SendHeartbeat: func() { n.Logf("heartbeat") }, SinceBoot: func() int64 { return int64(n.now) }, Node: "n1",
		Timers: func() *settings.Timers { return &settings.Timers{NodeTimeout: 300, HeartbeatInterval: 1000} },
	}
	n.provider.ShepherdConnected(&shepherd.Welcome{})
	n.Runner = hooktest.Attach(t, n.provider, l)
	n.Hooks.Observe(hook.Launched)
	return n
}

func TestLease_RunsFromSendTime(t *testing.T) {
	n := start(t, 10)
	n.Want("heartbeat")
	sent := n.provider.Timestamp()
	n.now += 9 * time.Second
	n.provider.Renew(int64(n.now) + 1) // from the future
	if !n.Hooks.IsFenced() {
		t.Error("not fenced before the first renewal")
	}
	n.State.Deadlines.Suspended = true
	n.provider.Renew(sent)
	n.provider.Renew(sent)
	n.Want("renew, keep [7.0]", "unfence")
	if n.Hooks.IsFenced() {
		t.Error("fenced after 9 of 10 seconds")
	}
	if n.now += time.Second; !n.Hooks.IsFenced() {
		t.Error("not fenced after 10 seconds")
	}
	n.Hooks.Observe(hook.Removed)
	n.Want("release")
	if n.provider.Timestamp() != 0 {
		t.Error("a node without attempts requests renewals")
	}
}

func TestLease_ThawsAnAttemptThatWasSuspendedDuringItsLaunch(t *testing.T) {
	n := start(t, 10)
	n.Want("heartbeat")
	n.State.Phase = lifecycle.Starting
	n.State.Deadlines.Suspended = true
	n.provider.Renew(n.provider.Timestamp())
	n.Want("renew, keep []", "unfence")
}

func TestLease_AddedAfterRenewalAndSurvivesRestart(t *testing.T) {
	n := start(t, 0)
	id := n.Hooks.Launch.Attempt
	n.provider.Reconcile(&pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: id, LeaseS: 10}}})
	n.Want("heartbeat")
	n.provider.Renew(n.provider.Timestamp())
	n.Want("renew, keep []", "add 10s")
	n.provider.Confirm(n.Hooks.Key())
	n.provider.Confirm(n.Hooks.Key())
	n.Want("report")
	n.Restart(n.provider, &pb.Launch{Attempt: id})
	if got := n.Hooks.Launch.LeaseS; got != 10 {
		t.Errorf("the lease after a restart is %d seconds, want 10", got)
	}
}

func TestLease_ReportsFrozenTime(t *testing.T) {
	n := start(t, 10)
	n.provider.ShepherdConnected(&shepherd.Welcome{LastRenewal: int64(time.Minute)}) // for an earlier job
	n.provider.Renew(n.provider.Timestamp())
	n.Want("heartbeat", "renew, keep []", "unfence")
	n.now += 25 * time.Second
	end := &pb.Report{Ended: true, TimedOut: true}
	n.Hooks.DescribeEnd(end)
	if got := n.Status().NowMS - end.FrozenSinceMs; got != 15_000 {
		t.Errorf("frozen for %d ms, want 15000", got)
	}
	n.provider.Renew(n.provider.Timestamp())
	n.Want("report", "renew, keep []", "unfence")
}

func TestLease_RenewedAtLaunchBeforeItExpires(t *testing.T) {
	n := start(t, 10)
	n.Want("heartbeat")
	n.provider.ShepherdConnected(&shepherd.Welcome{LastRenewal: int64(n.now - 9*time.Second)})
	n.Hooks.Observe(hook.Launched)
	n.Want("heartbeat")
}

func TestLease_Shortest(t *testing.T) {
	for seconds, want := range map[uint32]time.Duration{0: 5 * time.Second, 3: 3 * time.Second, 20: 5 * time.Second} {
		if got := start(t, seconds).provider.Shortest(5 * time.Second); got != want {
			t.Errorf("with a lease of %d s: got %s, want %s", seconds, got, want)
		}
	}
}

// After a failover or a reconnection, the next regular heartbeat may come too late.
func TestLease_RenewedAtOnceInNewSession(t *testing.T) {
	n := start(t, 20)
	n.Want("heartbeat")
	n.provider.Reconcile(&pb.DesiredState{})
	n.Want()
	n.provider.Reconcile(&pb.DesiredState{Full: true})
	n.Want("heartbeat")

	n = start(t, 0)
	n.provider.Reconcile(&pb.DesiredState{Full: true})
	n.Want()
}
