package admit

import (
	"fmt"
	"strings"
	"testing"

	"muster/api"
	"muster/job"
	"muster/state"
)

// The controller applies the implications of the recovery options, and does not trust the client's checks.
func TestRecoveryOptions(t *testing.T) {
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Requeueing.Requeue = false
	cluster.Recovery.MaxRestartsLimit = 5
	c.MustApply(t, &state.Configure{Cluster: cluster})
	for _, tc := range []struct {
		options job.RecoveryOptions
		requeue job.TriState
		want    string // part of the error, or of "action=A requeue=BOOL"
	}{
		{job.RecoveryOptions{}, job.Default, "action= requeue=false"},
		{job.RecoveryOptions{SpareNodes: 1}, job.Default, "action=restart-job requeue=true"},
		{job.RecoveryOptions{OnNodeFail: job.NodeFailContinue}, job.No, "action=continue requeue=false"},
		{job.RecoveryOptions{OnNodeFail: job.NodeFailFail}, job.Default, "action=fail requeue=false"},
		{job.RecoveryOptions{OnNodeFail: job.NodeFailRequeue}, job.No, "mutually exclusive"},
		{job.RecoveryOptions{RestartOnFailure: true}, job.Default, "action=restart-job"},
		{job.RecoveryOptions{RestartOnFailure: true, OnNodeFail: job.NodeFailRequeue}, job.Default, "contradicts --on-node-fail=requeue"},
		{job.RecoveryOptions{OnNodeFail: 99}, job.Default, "invalid --on-node-fail"},
		{job.RecoveryOptions{SpareNodes: 1<<32 - 1}, job.Default, "--spare-nodes must be at most"},
		{job.RecoveryOptions{MaxRestarts: new(uint32(1))}, job.Default, "never restarts"},
		{job.RecoveryOptions{SpareNodes: 1, MaxRestarts: new(uint32(5))}, job.Default, "action=restart-job"},
		{job.RecoveryOptions{SpareNodes: 1, MaxRestarts: new(uint32(6))}, job.Default, "exceeds the cluster's limit of 5"},
	} {
		id, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
			j.Request.Recovery = tc.options
			j.Requeue = tc.requeue
		})
		got := fmt.Sprint(err)
		if err == nil {
			j := c.Snapshot().Job(id)
			got = fmt.Sprintf("action=%s requeue=%t", j.NodeFailAction(), j.Request.Requeue)
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%+v: got %q, want %q", tc.options, got, tc.want)
		}
	}
}
