package health

import (
	"cmp"
	"slices"
	"time"

	"muster/job"
)

// Action is the response to a finding.
type Action uint8

// Actions in ascending order of their effect. The values are persisted.
const (
	ActionRecord Action = iota + 1 // record the finding and notify the affected jobs
	ActionDrain                    // also keep new jobs off the device or node
	ActionRepair                   // also repair it once its jobs have ended
	ActionFail                     // also end its jobs now, as NODE_FAIL
)

// Owner is the source of a condition, and determines how the condition clears. An operator can also
// clear a latched condition.
type Owner uint8

// Owners of conditions. The values are persisted.
const (
	OwnerProbe Owner = iota + 1 // polled: clears when the probe no longer finds the fault
	OwnerEvent                  // latched: clears when the device is reset or the node reboots
	OwnerTest                   // latched: clears when the same test passes
)

// Condition is a finding in the replicated state of a node.
type Condition struct {
	Finding Finding  `wire:"1"`
	Owner   Owner    `wire:"2"`
	First   job.Time `wire:"3"`
	Last    job.Time `wire:"4"`
	Count   uint32   `wire:"5"`
	Action  Action   `wire:"6"` // according to the policy
	// Withheld is set while Action is not carried out, and gives the reason.
	Withheld Withheld `wire:"7"`
	// Users holds the UIDs of the users whose jobs have encountered an application error, up to
	// Config.EscalateUsers.
	Users []uint32 `wire:"8"`
	// Lasted is set once a fault that is not certain has outlasted Config.GraceSeconds.
	Lasted bool `wire:"9"`
	// Holder is set for an error that a program can bring about, if one job held the device.
	Holder *Holder `wire:"10"`
}

// Withheld is the reason why a condition's action is not carried out, or 0 if it is.
type Withheld uint8

// Reasons to withhold an action. The values are persisted.
const (
	WithheldDryRun   Withheld = iota + 1
	WithheldBreaker           // withholds evictions and repairs only
	WithheldOverride          // by an operator, until the fault clears or gets worse
)

// Blocks reports whether the condition keeps new jobs off its devices or, if it names none, off the node. A breaker
// lifts that only for a failed test, because a broken test program would otherwise stop the cluster for good.
func (c *Condition) Blocks() bool { return c.isEnforced() && c.Finding.Check != CheckContainer }

// BlocksContainers reports whether the condition keeps only the jobs that use containers off the node.
func (c *Condition) BlocksContainers() bool {
	return c.isEnforced() && c.Finding.Check == CheckContainer
}

func (c *Condition) isEnforced() bool {
	return c.Action >= ActionDrain && (c.Withheld == 0 || c.Withheld == WithheldBreaker && c.Owner != OwnerTest)
}

// AwaitsDevice reports whether the condition keeps jobs off a device that is merely not ready yet.
func (c *Condition) AwaitsDevice() bool { return c.Blocks() && c.Finding.Response().Basis == Expected }

// IsOutsideUse reports whether the condition keeps jobs off a GPU that works, but is used outside Muster.
func (c *Condition) IsOutsideUse() bool { return c.Blocks() && c.Finding.Check == CheckLeftover }

// IsLasting reports whether the condition blocks and is not expected to pass by itself.
func (c *Condition) IsLasting() bool { return c.Blocks() && c.IsConfirmed() }

// IsConfirmed reports whether the fault is certain, has outlasted the grace period, or is one for which the site
// ends jobs.
func (c *Condition) IsConfirmed() bool {
	return c.Lasted || c.Action == ActionFail || c.Owner == OwnerTest || c.Finding.Response().Basis == Certain
}

// HasOutlasted reports whether Lasted is due to be set at time now.
func (c *Condition) HasOutlasted(config *Config, now job.Time) bool {
	mayLast := c.Action >= ActionDrain && c.Finding.Response().Basis != Expected
	return mayLast && !c.IsConfirmed() && now.Sub(c.First) >= seconds(config.GraceSeconds)
}

// EndsJobs reports whether the jobs that the condition affects are ended.
func (c *Condition) EndsJobs() bool { return c.Action == ActionFail && c.Withheld == 0 }

// AsksJobsToLeave reports whether the affected jobs that can save a checkpoint should do so and move.
func (c *Condition) AsksJobsToLeave() bool {
	return c.Withheld == 0 && c.IsLasting() && c.Finding.Response().Basis >= Transient
}

// IsDisruptive reports whether the condition calls for more than a pause of new jobs that ends by itself. Such
// conditions count toward the breaker of their check.
func (c *Condition) IsDisruptive() bool {
	isEnforced := c.Withheld == 0 || c.Withheld == WithheldBreaker
	if !isEnforced || c.Action < ActionDrain || !c.IsConfirmed() {
		return false
	}
	return c.Action >= ActionRepair || c.Owner == OwnerTest || c.Finding.Response().Basis >= Transient
}

// Compare orders conditions by ascending seriousness: by their effect, then by severity.
func (c *Condition) Compare(other *Condition) int {
	return cmp.Or(
		cmp.Compare(c.scope(), other.scope()),
		cmp.Compare(c.Action, other.Action),
		cmp.Compare(c.Finding.Severity, other.Finding.Severity),
	)
}

// scope returns 2 for a condition that blocks the node, 1 if it blocks devices, and otherwise 0.
func (c *Condition) scope() int {
	switch {
	case !c.Blocks():
		return 0
	case len(c.Finding.Indexes) > 0:
		return 1
	}
	return 2
}

// How long an event remains a condition after its last occurrence.
const (
	recordLifetime = time.Hour        // if it is only recorded
	pauseLifetime  = 10 * time.Minute // if it keeps new jobs away without being certain
)

// HasExpired reports whether the condition is an event that needs no repair and has not recurred for a while.
func (c *Condition) HasExpired(now job.Time) bool {
	switch {
	case c.Owner != OwnerEvent:
		return false
	case c.Action == ActionDrain && c.Finding.Response().Basis != Certain:
		return now.Sub(c.Last) >= pauseLifetime
	}
	return c.Action == ActionRecord && now.Sub(c.Last) >= recordLifetime
}

// Status is the health of one node in the replicated state. It is immutable once it is stored.
type Status struct {
	Conditions []Condition `wire:"1"` // in the order in which they were raised
	// Cleared holds the conditions that have cleared lately and may yet explain a crash, oldest first. Their Last is
	// when they could last have harmed a job.
	Cleared []Condition `wire:"5"`
	// SuspectedAt is when the jobs of several users last had application errors on one device, or 0.
	// The node then repeats its tests when it is next idle.
	SuspectedAt job.Time `wire:"6"`
	Score       Score    `wire:"20"`
	// Stream and Seq identify the last report that was applied, and EventSeq its last event.
	Stream   string `wire:"2"`
	Seq      uint64 `wire:"3"`
	EventSeq uint64 `wire:"4"`
	// ProbationUntil is when the probation after the node's latest repair ends, or 0.
	ProbationUntil job.Time `wire:"51"`
	// RepairedAt is when PendingTests was last set. Only a job that starts later counts as one of them.
	RepairedAt job.Time `wire:"54"`
	// PendingTests names the tests that the node must run after a repair before it takes other jobs.
	PendingTests []string     `wire:"52"`
	TestResults  []TestResult `wire:"53"` // the latest result of each test
	Repairs      []Repair     `wire:"43"` // those of devices first, then that of the node
}

// BlocksNode reports whether a condition, a repair or a pending test keeps all new jobs, except for
// tests, off the node. s may be nil.
func (s *Status) BlocksNode() bool {
	if s == nil {
		return false
	}
	if len(s.PendingTests) > 0 || s.NodeRepair() != nil {
		return true
	}
	for i := range s.Conditions {
		c := &s.Conditions[i]
		if c.Blocks() && len(c.Finding.Indexes) == 0 {
			return true
		}
	}
	return false
}

// BlocksDevice reports whether a condition or a running reset of the given device keeps new jobs off
// it. s may be nil.
func (s *Status) BlocksDevice(gres string, index int) bool {
	if s == nil {
		return false
	}
	if r := s.RunningRepair(); r != nil && r.GRES == gres && slices.Contains(r.Indexes, uint32(index)) {
		return true
	}
	for i := range s.Conditions {
		c := &s.Conditions[i]
		if c.Blocks() && c.Finding.GRES == gres && slices.Contains(c.Finding.Indexes, uint32(index)) {
			return true
		}
	}
	return false
}

// ContainerFault returns the condition that keeps jobs with containers off the node, or nil. s may be nil.
func (s *Status) ContainerFault() *Condition {
	if c := s.Find(Key{Check: CheckContainer}, OwnerProbe); c != nil && c.BlocksContainers() {
		return c
	}
	return nil
}

// Find returns the condition with the given key and owner, or nil. s may be nil.
func (s *Status) Find(key Key, owner Owner) *Condition {
	if s == nil {
		return nil
	}
	for i := range s.Conditions {
		c := &s.Conditions[i]
		if c.Owner == owner && c.Finding.Key() == key {
			return c
		}
	}
	return nil
}

// Any reports whether match returns true for any condition. s may be nil.
func (s *Status) Any(match func(*Condition) bool) bool {
	if s == nil {
		return false
	}
	for i := range s.Conditions {
		if match(&s.Conditions[i]) {
			return true
		}
	}
	return false
}

// Worst returns the most serious condition, the oldest among equals, or nil if there is none. s may
// be nil.
func (s *Status) Worst() *Condition {
	if s == nil {
		return nil
	}
	var worst *Condition
	for i := range s.Conditions {
		c := &s.Conditions[i]
		if worst == nil || c.Compare(worst) > 0 {
			worst = c
		}
	}
	return worst
}

// IsObsolete reports whether a newer report than r has been applied. s may be nil.
func (s *Status) IsObsolete(r *Report) bool {
	return s != nil && s.Stream == r.Stream && r.Seq < s.Seq
}

// NewEvents returns the events of r that have not been applied. s may be nil.
func (s *Status) NewEvents(r *Report) []Event {
	events := r.Events
	if s == nil || s.Stream != r.Stream {
		return events
	}
	for len(events) > 0 && events[0].Seq <= s.EventSeq {
		events = events[1:]
	}
	return events
}
