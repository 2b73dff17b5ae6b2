package health

import (
	"fmt"
	"slices"
	"time"

	"muster/job"
)

// RepairConfig is the [health.repair] table of cluster.toml. Times are in seconds.
type RepairConfig struct {
	Steps            []RepairStep `wire:"1" toml:"health.repair.steps" type:"repair steps" default:"reset,reboot,program" doc:"Comma-separated steps of the repair ladder, in order: reset (the GPU), reboot and program. reboot is skipped without [programs] reboot, and program without the key program. An empty string disables repairs."`
	Attempts         uint32       `wire:"2" toml:"health.repair.attempts" type:"count" default:"2" max:"10" doc:"Number of times that a step is tried while it reports an error. A step that succeeds without curing the fault is not repeated."`
	RecurrenceWindow uint32       `wire:"4" toml:"health.repair.recurrence_window" type:"seconds" default:"24h" doc:"Time after a repair during which a new fault of the same GPU or node continues the ladder instead of starting it again."`
	MaxConcurrent    uint32       `wire:"5" toml:"health.repair.max_concurrent" type:"count" default:"10" doc:"Number of nodes on which a repair step may run at once."`
	Program          string       `wire:"6" toml:"health.repair.program" type:"path" doc:"The site's repair program, which the leader runs as the controller's user with the node's name as its argument. It must exist on every controller, and runs again if the leader changes in the meantime."`
	ResetServices    []string     `wire:"75" toml:"health.repair.reset_services" type:"systemd units" default:"nvidia-dcgm-exporter,dcgm-exporter,nvidia-dcgm" doc:"Comma-separated systemd units that keep GPUs open. muster-nvml stops the active ones in this order before a reset, and starts them again afterwards. Other GPU monitors get the list in MUSTER_RESET_SERVICES."`
	Timeout          uint32       `wire:"7" toml:"health.repair.timeout" type:"seconds" default:"10m" min:"1s" doc:"Maximum time for a GPU reset or a run of program. Reboots use [timers] reboot_timeout."`

	// RetryDelay is how long the first attempt of a step has to take effect. It doubles with each
	// further attempt.
	RetryDelay uint32 `wire:"3"`
}

// RepairStep is a step of the repair ladder.
type RepairStep uint8

// Steps of the repair ladder. The values are persisted.
const (
	StepReset   RepairStep = iota + 1 // reset one GPU
	StepReboot                        // reboot the node
	StepProgram                       // run the site's repair program for the node
)

// String returns the step's name in cluster.toml.
func (s RepairStep) String() string { return enumName(s, "reset", "reboot", "program") }

// RepairPhase is the progress of a repair.
type RepairPhase uint8

// Phases of a repair. The values are persisted.
const (
	PhaseWaiting   RepairPhase = iota + 1 // the next step waits for jobs to end or for its turn
	PhaseRunning                          // a step is running
	PhaseVerifying                        // a step has ended, and the conditions have time to clear
	PhaseExhausted                        // no step is left
	PhaseDone                             // the conditions have cleared; kept to detect a recurrence
)

// String returns the phase's name in `muster health`.
func (p RepairPhase) String() string {
	return enumName(p, "waiting", "running", "verifying", "exhausted", "done")
}

// Repair is the position of a device or a node on the repair ladder. A device is only ever reset.
// Once its repair is exhausted, its conditions pass to the repair of the node.
type Repair struct {
	Device string `wire:"1"` // empty for the repair of the node
	// GRES and Indexes identify the device as in a Finding.
	GRES     string      `wire:"2"`
	Indexes  []uint32    `wire:"3"`
	Phase    RepairPhase `wire:"4"`
	Since    job.Time    `wire:"5"`  // start of the phase
	Step     RepairStep  `wire:"6"`  // the step that was started last; 0 if none was
	Attempts uint32      `wire:"7"`  // attempts of Step so far
	Next     RepairStep  `wire:"8"`  // in PhaseWaiting, the step that will run
	Error    string      `wire:"9"`  // why the last attempt failed, if it reported an error
	BootID   string      `wire:"10"` // boot of the node during which the last attempt started
}

// NeedsRepair reports whether the policy asks to repair the condition. A failed test is left to the
// administrator, because only the test can determine whether a step has helped.
func (c *Condition) NeedsRepair() bool { return c.Action >= ActionRepair && c.Owner != OwnerTest }

// IsRepairDue reports whether the repair of the condition may go ahead.
func (c *Condition) IsRepairDue() bool { return c.NeedsRepair() && c.IsConfirmed() && c.Withheld == 0 }

// blocksNode reports whether the repair keeps new jobs off the whole node.
func (r *Repair) blocksNode() bool {
	return r.Device == "" && r.Phase != PhaseExhausted && r.Phase != PhaseDone
}

// String describes the repair's progress, such as "reset of gpu3 (attempt 1) is running".
func (r *Repair) String() string {
	switch {
	case r.Phase == PhaseWaiting:
		return fmt.Sprintf("waiting for %s", r.describe(r.Next))
	case r.Phase == PhaseRunning:
		return r.describeAttempt() + " is running"
	case r.Phase == PhaseVerifying && r.Error != "":
		return r.describeAttempt() + " failed: " + r.Error
	case r.Phase == PhaseVerifying:
		return "verifying " + r.describeAttempt()
	case r.Phase == PhaseDone:
		return "repaired after " + r.describeAttempt()
	case r.Device != "":
		return "a reset cannot repair " + r.Device
	}
	return "no repair step is left; an administrator is needed"
}

func (r *Repair) describe(step RepairStep) string {
	switch step {
	case StepReset:
		return "reset of " + r.Device
	case StepProgram:
		return "repair program"
	}
	return step.String()
}

func (r *Repair) describeAttempt() string {
	return fmt.Sprintf("%s (attempt %d)", r.describe(r.Step), r.Attempts)
}

// NodeRepair returns the repair that keeps new jobs off the whole node, or nil. s may be nil.
func (s *Status) NodeRepair() *Repair {
	return s.findRepair((*Repair).blocksNode)
}

// RunningRepair returns the repair whose step is running, or nil. A node runs one step at a time.
// s may be nil.
func (s *Status) RunningRepair() *Repair {
	return s.findRepair(func(r *Repair) bool { return r.Phase == PhaseRunning })
}

func (s *Status) findRepair(match func(*Repair) bool) *Repair {
	if s == nil {
		return nil
	}
	for i := range s.Repairs {
		if r := &s.Repairs[i]; match(r) {
			return r
		}
	}
	return nil
}

const (
	// settleTime is how long a node stays out of service after a step, so that its probes can find a
	// fault that persists.
	settleTime = 5 * time.Second
	// MaxRepairAttempts bounds RepairConfig.Attempts, and with it the backoff.
	MaxRepairAttempts = 10
)

// RepairContext describes a node to PlanRepairs.
type RepairContext struct {
	Config *RepairConfig
	Now    job.Time
	BootID string
	// MayStart is whether a step may start. It is false while an administrator has taken the node
	// out of service, or too many other nodes are being repaired.
	MayStart bool
	// Reachable is whether the node's daemon responds. Only the program runs without it.
	Reachable bool
	CanReboot bool
	// IsIdle reports whether no job uses the device or node of a repair.
	IsIdle func(*Repair) bool
	// Ended is whether the running step has ended, and Error is why it failed, if it did.
	Ended bool
	Error string
}

// RepairPlan is the result of PlanRepairs.
type RepairPlan struct {
	Repairs     []Repair     // replaces Status.Repairs
	Changed     bool         // Repairs differs from Status.Repairs
	Started     RepairStep   // the step to start now, or 0
	Transitions []Transition // with Kind, Condition and Detail set
}

// PlanRepairs advances the node's repairs as far as its conditions and c allow. s must not be nil.
func (s *Status) PlanRepairs(c *RepairContext) RepairPlan {
	p := &repairPlanner{ctx: c, busy: s.RunningRepair() != nil}
	var node Repair
	var devices []Repair
	for _, r := range s.Repairs {
		if r.Device == "" {
			node = r
		} else {
			devices = append(devices, r)
		}
	}
	faults := map[string][]*Condition{} // by Repair.Device
	for i := range s.Conditions {
		condition := &s.Conditions[i]
		if !condition.NeedsRepair() {
			continue
		}
		f := &condition.Finding
		device := ""
		if len(f.Indexes) > 0 {
			device = f.Device
		}
		faults[device] = append(faults[device], condition)
		if device != "" && !slices.ContainsFunc(devices, func(r Repair) bool { return r.Device == device }) {
			devices = append(devices, Repair{Device: device, GRES: f.GRES, Indexes: f.Indexes})
		}
	}
	for _, r := range devices {
		r = p.advance(r, faults[r.Device])
		if r.Phase == PhaseExhausted {
			faults[""] = append(faults[""], faults[r.Device]...)
		}
	}
	// Wait for resets that are being verified. If one fails, a single reboot then covers all faults.
	isVerifying := func(r Repair) bool { return r.Phase == PhaseVerifying }
	p.busy = p.busy || slices.ContainsFunc(p.plan.Repairs, isVerifying)
	p.advance(node, faults[""])
	return p.plan
}

// repairPlanner accumulates a RepairPlan.
type repairPlanner struct {
	ctx  *RepairContext
	busy bool // no further step may start on the node
	plan RepairPlan
}

// advance adds the next state of a repair to the plan and returns it. Phase 0 stands for no repair.
func (p *repairPlanner) advance(old Repair, conditions []*Condition) Repair {
	r := old
	faults := slices.DeleteFunc(slices.Clone(conditions), func(c *Condition) bool { return !c.IsRepairDue() })
	switch {
	case r.Phase == PhaseRunning:
		p.awaitStep(&r, faults)
	case len(conditions) == 0:
		p.conclude(&r)
	case len(faults) == 0 || len(p.ctx.Config.Steps) == 0: // not yet due, withheld or disabled
		r.Next = 0
		r.Phase = PhaseDone // so that the ladder continues where it stopped
		if r.Step == 0 {
			r.Phase = 0
		}
	default:
		p.escalate(&r, faults)
	}
	if r.Phase != old.Phase {
		r.Since = p.ctx.Now
	}
	p.plan.Changed = p.plan.Changed || r.Phase != old.Phase || r.Next != old.Next
	if r.Phase != 0 {
		p.plan.Repairs = append(p.plan.Repairs, r)
	}
	return r
}

// awaitStep moves a repair on once its running step has ended.
func (p *repairPlanner) awaitStep(r *Repair, faults []*Condition) {
	if !p.ctx.Ended {
		return
	}
	r.Phase = PhaseVerifying
	r.Error = sanitizeText(p.ctx.Error, MaxText)
	if r.Error != "" {
		p.record(RepairFailed, faults, r.String())
	}
}

// conclude handles a repair whose conditions have all cleared.
func (p *repairPlanner) conclude(r *Repair) {
	age := p.ctx.Now.Sub(r.Since)
	isSettling := r.Phase == PhaseVerifying && r.Device == "" && age < settleTime
	r.Next = 0
	switch {
	case isSettling:
	case r.Step == 0:
		r.Phase = 0
	case r.Phase == PhaseVerifying:
		r.Phase = PhaseDone
		p.record(RepairCompleted, nil, "conditions cleared after "+r.describeAttempt())
	case r.Phase != PhaseDone:
		r.Phase = PhaseDone
	case age >= seconds(p.ctx.Config.RecurrenceWindow):
		r.Phase = 0
	}
}

// escalate moves a repair whose faults persist or have recurred to its next attempt.
func (p *repairPlanner) escalate(r *Repair, faults []*Condition) {
	now := p.ctx.Now
	delay := seconds(p.ctx.Config.RetryDelay)
	if r.Phase == PhaseVerifying {
		if now < r.Since.Add(max(delay<<(r.Attempts-1), settleTime)) {
			return
		}
		if r.Error == "" {
			p.record(RepairFailed, faults, "the fault persists after "+r.describeAttempt())
		}
	}
	r.Next = p.nextStep(r, faults)
	if repeatsReset(r, faults) && slices.Contains(p.ctx.Config.Steps, StepReset) {
		r.Next = StepReset
		if r.Phase == PhaseDone && now < r.Since.Add(delay<<(r.Attempts-1)) {
			return
		}
	}
	if r.Next == 0 {
		isNewlyExhausted := r.Phase != PhaseExhausted
		r.Phase = PhaseExhausted
		if isNewlyExhausted && r.Device == "" {
			p.record(RepairExhausted, faults, r.String())
		}
		return
	}
	r.Phase = PhaseWaiting
	canRun := p.ctx.Reachable || r.Next == StepProgram
	if p.ctx.MayStart && !p.busy && canRun && p.ctx.IsIdle(r) {
		p.start(r, faults)
	}
}

// repeatsReset reports whether errors that have recurred after a successful reset call for another one, because a
// program may have caused them. The growing delay keeps a device that is at fault mostly out of service.
func repeatsReset(r *Repair, faults []*Condition) bool {
	isHardware := func(c *Condition) bool { return c.Holder == nil }
	return r.Step == StepReset && r.Error == "" && r.Attempts < MaxRepairAttempts && !slices.ContainsFunc(faults, isHardware)
}

// nextStep returns the step of the next attempt, or 0 if none is left. Only a step that failed is
// retried; a step that succeeded without curing the fault would not do better next time.
func (p *repairPlanner) nextStep(r *Repair, faults []*Condition) RepairStep {
	config := p.ctx.Config
	needsReboot := slices.ContainsFunc(faults, func(c *Condition) bool { return c.Finding.NeedsReboot })
	for _, step := range config.Steps[max(slices.Index(config.Steps, r.Step), 0):] {
		switch {
		case step == r.Step && (r.Error == "" || r.Attempts >= config.Attempts):
		case step == StepReset && r.Device != "" && !needsReboot,
			step == StepReboot && r.Device == "" && p.ctx.CanReboot,
			step == StepProgram && r.Device == "" && config.Program != "":
			return step
		}
	}
	return 0
}

func (p *repairPlanner) start(r *Repair, faults []*Condition) {
	if r.Step != r.Next {
		r.Attempts = 0
	}
	r.Phase = PhaseRunning
	r.Step = r.Next
	r.Next = 0
	r.Attempts++
	r.Error = ""
	r.BootID = p.ctx.BootID
	p.busy = true
	p.plan.Started = r.Step
	p.record(RepairStarted, faults, r.describeAttempt())
}

// record adds a transition that refers to the first of the faults.
func (p *repairPlanner) record(kind TransitionKind, faults []*Condition, detail string) {
	t := Transition{Kind: kind, Detail: detail}
	if len(faults) > 0 {
		t.Condition = faults[0]
	}
	p.plan.Transitions = append(p.plan.Transitions, t)
}

func seconds(n uint32) time.Duration { return time.Duration(n) * time.Second }
