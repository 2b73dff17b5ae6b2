package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"muster/job"
)

// ladder simulates a node that is being repaired.
type ladder struct {
	status Status
	ctx    RepairContext
	// execute performs a step and returns its error text. It may clear conditions.
	execute func(RepairStep) string
	history []string
}

func newLadder() *ladder {
	return &ladder{
		ctx: RepairContext{
			Config: &RepairConfig{Steps: []RepairStep{StepReset, StepReboot, StepProgram}, Attempts: 2,
				RetryDelay: 30, RecurrenceWindow: 3600, Program: "/repair"},
			Now: 1, MayStart: true, Reachable: true, CanReboot: true,
			IsIdle: func(*Repair) bool { return true },
		},
		execute: func(RepairStep) string { return "" },
	}
}

// raise adds a broken GPU, modified by change if that is not nil.
func (l *ladder) raise(change func(*Condition)) {
	c := Condition{Owner: OwnerEvent, Action: ActionFail, First: l.ctx.Now,
		Finding: Finding{Check: CheckXid, Device: "gpu1", GRES: "gpu", Indexes: []uint32{1}}}
	if change != nil {
		change(&c)
	}
	l.status.Conditions = append(l.status.Conditions, c)
}

// cureWith makes the given step clear all conditions.
func (l *ladder) cureWith(cure RepairStep) {
	l.execute = func(step RepairStep) string {
		if step == cure {
			l.status.Conditions = nil
		}
		return ""
	}
}

// run advances the repairs once a second.
func (l *ladder) run(d time.Duration) {
	for range d / time.Second {
		l.ctx.Now += 1000
		plan := l.status.PlanRepairs(&l.ctx)
		if plan.Changed {
			l.status.Repairs = plan.Repairs
		}
		for _, t := range plan.Transitions {
			entry := strings.TrimPrefix(t.Kind.String(), "repair-")
			if t.Kind == RepairStarted {
				entry = plan.Started.String()
			}
			l.history = append(l.history, entry)
		}
		l.ctx.Ended = plan.Started != 0
		if l.ctx.Ended {
			l.ctx.Error = l.execute(plan.Started)
		}
	}
}

func TestPlanRepairs(t *testing.T) {
	nodeWide := func(c *Condition) {
		c.Owner = OwnerProbe
		c.Action = ActionRepair
		c.Finding = Finding{Check: CheckIBDown, Device: "mlx5_0/1"}
	}
	recur := func(after time.Duration) func(*ladder) {
		return func(l *ladder) {
			l.cureWith(StepReset)
			l.raise(nil)
			l.run(after)
			l.raise(nil)
		}
	}
	for _, tt := range []struct {
		name       string
		setup      func(*ladder)
		want       string
		blocksNode bool
	}{
		{"reset cures", func(l *ladder) {
			l.cureWith(StepReset)
			l.raise(nil)
		}, "reset completed", false},
		{"reboot cures", func(l *ladder) {
			l.cureWith(StepReboot)
			l.raise(nil)
		}, "reset failed reboot completed", false},
		{"nothing cures", func(l *ladder) { l.raise(nil) },
			"reset failed reboot failed program failed exhausted", false},
		{"errors are retried", func(l *ladder) {
			l.execute = func(RepairStep) string { return "error" }
			l.raise(nil)
		}, "reset failed reset failed reboot failed reboot failed program failed program failed exhausted", false},
		{"needs a reboot", func(l *ladder) {
			l.cureWith(StepReboot)
			l.raise(func(c *Condition) { c.Finding.NeedsReboot = true })
		}, "reboot completed", false},
		{"no node-wide step is configured", func(l *ladder) {
			l.ctx.CanReboot = false
			l.ctx.Config.Program = ""
			l.ctx.IsIdle = func(r *Repair) bool { return r.Device != "" }
			l.raise(nil)
		}, "reset failed exhausted", false},
		{"GPU in use", func(l *ladder) {
			l.ctx.IsIdle = func(*Repair) bool { return false }
			l.raise(nil)
		}, "", false},
		{"other GPUs in use", func(l *ladder) {
			l.ctx.IsIdle = func(r *Repair) bool { return r.Device != "" }
			l.raise(nil)
		}, "reset failed", true},
		{"two GPUs share a reboot", func(l *ladder) {
			l.cureWith(StepReboot)
			l.raise(nil)
			l.raise(func(c *Condition) { c.Finding.Device = "gpu2" })
		}, "reset reset failed failed reboot completed", false},
		{"recurs soon", recur(time.Minute), "reset completed reboot failed program failed exhausted", false},
		{"recurs under a program that may cause it", func(l *ladder) {
			recur(10 * time.Second)(l)
			l.status.Conditions[0].Holder = &Holder{Job: 1}
		}, "reset completed reset completed", false},
		{"recurs after the window", recur(2 * time.Hour), "reset completed reset completed", false},
		{"fault of the node", func(l *ladder) {
			l.raise(nodeWide)
			l.status.Conditions[0].Lasted = true
		}, "reboot failed program failed exhausted", true},
		{"brief polled fault", func(l *ladder) {
			l.raise(nodeWide)
			l.run(20 * time.Second)
			l.status.Conditions = nil
		}, "", false},
		{"withheld", func(l *ladder) { l.raise(func(c *Condition) { c.Withheld = WithheldBreaker }) }, "", false},
		{"withheld while waiting for the node", func(l *ladder) {
			l.ctx.IsIdle = func(r *Repair) bool { return r.Device != "" }
			l.raise(nil)
			l.run(time.Minute)
			l.status.Conditions[0].Withheld = WithheldDryRun
		}, "reset failed", false},
		{"only drained", func(l *ladder) { l.raise(func(c *Condition) { c.Action = ActionDrain }) }, "", false},
		{"disabled", func(l *ladder) {
			l.ctx.Config.Steps = nil
			l.raise(nil)
		}, "", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := newLadder()
			tt.setup(l)
			l.run(20 * time.Minute)
			if got := strings.Join(l.history, " "); got != tt.want {
				t.Errorf("history is %q, want %q", got, tt.want)
			}
			if got := l.status.BlocksNode(); got != tt.blocksNode {
				t.Errorf("BlocksNode() = %t with repairs %+v", got, l.status.Repairs)
			}
			if l.status.PlanRepairs(&l.ctx).Changed {
				t.Errorf("repairs keep changing: %+v", l.status.Repairs)
			}
		})
	}
}

func TestPlanRepairs_BackoffDoubles(t *testing.T) {
	l := newLadder()
	l.ctx.Config.Attempts = 3
	var starts []job.Time
	l.execute = func(RepairStep) string {
		starts = append(starts, l.ctx.Now/1000)
		return "error"
	}
	l.raise(nil)
	l.run(2 * time.Minute)
	if want := []job.Time{1, 32, 93}; !slices.Equal(starts, want) { // each attempt takes a second
		t.Errorf("resets started at %v s, want %v", starts, want)
	}
}

// A GPU gets no job during its reset, even if its condition has cleared.
func TestBlocksDevice_DuringReset(t *testing.T) {
	l := newLadder()
	l.cureWith(StepReset)
	l.raise(nil)
	l.run(time.Second)
	if !l.status.BlocksDevice("gpu", 1) || l.status.BlocksDevice("gpu", 0) || l.status.BlocksNode() {
		t.Errorf("want only gpu1 blocked by %+v", l.status.Repairs)
	}
	l.run(time.Second)
	if l.status.BlocksDevice("gpu", 1) {
		t.Errorf("gpu1 is still blocked by %+v", l.status.Repairs)
	}
}
