package admit

import (
	"fmt"
	"strings"
	"testing"

	"muster/api"
	"muster/internal/version"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

func TestHetJob_SharesItsRestartOptions(t *testing.T) {
	c := newCore(t)
	c.MustApply(t, &state.RaiseVersion{To: version.Newest})
	usr1, term := job.Signal{Number: 10, Before: 30}, job.Signal{Number: 15, Before: 30}
	for _, tt := range []struct {
		first, second job.RecoveryOptions
		secondLimit   job.Minutes
		want          string // part of the error, or of the options of both components
	}{
		{second: job.RecoveryOptions{CheckpointSignal: usr1}, want: "[10 false ][10 false ]"},
		{first: job.RecoveryOptions{RestartOnFailure: true}, want: "[0 true requeue][0 true requeue]"},
		{first: job.RecoveryOptions{CheckpointSignal: usr1}, second: job.RecoveryOptions{CheckpointSignal: term}, want: "give it once"},
		{first: job.RecoveryOptions{CheckpointSignal: usr1}, secondLimit: 5, want: "the same --time"},
		{first: job.RecoveryOptions{RestartOnFailure: true, OnNodeFail: job.NodeFailFail}, want: "needs --on-node-fail=requeue"},
		{first: job.RecoveryOptions{CheckpointSignal: usr1, OnNodeFail: job.NodeFailRestartJob}, want: "use --on-node-fail=requeue"},
		{first: job.RecoveryOptions{HangTimeout: 60}, want: "--hang-timeout is not supported"},
	} {
		req := handlertest.MinimalSubmit()
		req.Jobs[0].Request.Timing.Limit = 10
		req.Jobs = append(req.Jobs, req.Jobs[0])
		req.Jobs[0].Request.Recovery, req.Jobs[1].Request.Recovery = tt.first, tt.second
		req.Jobs[1].Request.Timing.Limit += tt.secondLimit
		var reply api.SubmitReply
		got := fmt.Sprint(c.Call(t, 1000, api.MethodSubmit, req, &reply))
		for _, id := range reply.Jobs {
			o := c.Snapshot().Job(id).Request.Recovery
			got += fmt.Sprintf("[%d %t %s]", o.CheckpointSignal.Number, o.RestartOnFailure, o.OnNodeFail)
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%+v and %+v: got %q, want %q", tt.first, tt.second, got, tt.want)
		}
	}
}
