package schedule

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/health"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/sched"
	"muster/state"
	"muster/test/framework/handlertest"
)

// tickingCore announces a change after every cycle, and its state time follows the clock.
type tickingCore struct {
	*handlertest.Core
	start time.Time
}

func (c tickingCore) Now() job.Time { return c.Core.Now().Add(time.Since(c.start)) }

func (tickingCore) Changed(*state.Snapshot) <-chan struct{} {
	changed := make(chan struct{})
	close(changed)
	return changed
}

func TestScheduler_PacesRejectedReplacements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := handlertest.New(t, admit.Methods())
		cluster := *c.Snapshot().Cluster()
		cluster.Recovery.MaxRestarts = 1
		c.MustApply(t, &state.Configure{Cluster: cluster})
		id, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
			j.Request.Recovery = job.RecoveryOptions{OnNodeFail: job.NodeFailRestartJob, SpareWait: new(uint32(1))}
		})
		if err != nil {
			t.Fatal(err)
		}
		var rejected []*state.Reshape
		log := slog.New(slog.DiscardHandler)
		s := &Scheduler{
			Core: tickingCore{c, time.Now()}, Clock: clock.System{}, Log: log, Guard: panics.NewGuard(log),
			Propose: func(_ context.Context, _ string, cmds ...state.Command) bool {
				for _, cmd := range cmds {
					if replacement, ok := cmd.(*state.Reshape); ok {
						rejected = append(rejected, replacement)
					} else {
						c.MustApply(t, cmd)
					}
				}
				return true
			},
			Publish:   func(*sched.Plan) {},
			OnCPUTime: func(time.Duration) {},
			OnCycle:   func(time.Time, time.Duration, *sched.Plan) {},
		}
		runFor := func(d time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			s.Run(ctx)
		}
		runFor(10 * time.Millisecond)
		node := c.Snapshot().Job(id).Alloc.Nodes[0].Name
		c.MustApply(t, &state.HealthReport{Node: node, Report: health.Report{Seq: 1, Active: []health.Finding{{Check: health.CheckSXid, Severity: health.SeverityBroken}}}})
		c.MustApply(t, &state.AttemptReport{Job: id, Node: node, Released: true})

		runFor(recoveryRetryLimit + recoveryRetryDelay/2)
		if want := int(recoveryRetryLimit/recoveryRetryDelay) + 1; len(rejected) != want {
			t.Fatalf("got %d proposals, want %d", len(rejected), want)
		}
		first := rejected[0].Change.Join
		last := rejected[len(rejected)-1].Change.Join
		if len(first) != 1 || len(last) != 0 {
			t.Errorf("the first proposal has %d replacements and the last %d, want 1 and 0", len(first), len(last))
		}
	})
}
