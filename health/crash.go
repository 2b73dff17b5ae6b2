package health

import (
	"iter"
	"slices"
	"time"

	"muster/job"
)

// Bounds on Status.Cleared.
const (
	clearedMemory = time.Hour
	maxCleared    = 16
)

// Remember keeps a condition that has cleared at time now, if it can explain a later crash. It does not modify
// slices that s shares with a stored Status.
func (s *Status) Remember(c Condition, now job.Time) {
	c.Finding.Evidence = ""
	c.Last = c.lastHarm()
	if c.Owner == OwnerProbe && c.isEnforced() {
		c.Last = now
	}
	isForgotten := func(c *Condition) bool { return now.Sub(c.Last) >= clearedMemory }
	if c.lookback() == 0 || isForgotten(&c) {
		return
	}
	kept := slices.DeleteFunc(slices.Clone(s.Cleared), func(old Condition) bool {
		return old.Finding.Key() == c.Finding.Key() || isForgotten(&old)
	})
	kept = append(kept, c)
	s.Cleared = kept[max(0, len(kept)-maxCleared):]
}

// Recent yields the node's conditions, followed by those that have cleared lately, and for each whether it has
// cleared. s may be nil.
func (s *Status) Recent() iter.Seq2[*Condition, bool] {
	return func(yield func(*Condition, bool) bool) {
		if s == nil {
			return
		}
		for i := range s.Conditions {
			if !yield(&s.Conditions[i], false) {
				return
			}
		}
		for i := range s.Cleared {
			if !yield(&s.Cleared[i], true) {
				return
			}
		}
	}
}

// lookback returns Response.Lookback. A fault for which a site's rule ends jobs can also crash them.
func (c *Condition) lookback() time.Duration {
	lookback := c.Finding.Response().Lookback
	if c.Action == ActionFail {
		return max(lookback, afterIO)
	}
	return lookback
}

// lastHarm returns when a condition that jobs are allowed to run with could last have harmed them. Such a polled
// condition may last forever, so only its onset counts.
func (c *Condition) lastHarm() job.Time {
	if c.Owner == OwnerProbe {
		return c.First
	}
	return c.Last
}

// Crash describes when a job's program failed.
type Crash struct {
	Started job.Time // when the program started or was last restarted
	At      job.Time
	// DetectedBy is the time by which the checks must have found a fault that caused the crash.
	DetectedBy job.Time
}

// Blame is how strongly a condition explains a crash.
type Blame uint8

// Degrees of blame, in ascending order.
const (
	BlameNone    Blame = iota
	BlamePassed        // the fault is over, and the hardware takes jobs
	BlamePresent       // the fault keeps jobs away, but may pass
	BlameLasting       // the fault keeps jobs away, and is certain or has lasted
)

// Blame returns how strongly the condition explains the crash of a job that it affects. cleared is as yielded by
// Status.Recent.
func (c *Condition) Blame(crash Crash, cleared bool) Blame {
	lookback := c.lookback()
	ended := c.lastHarm()
	switch {
	case lookback == 0 || c.First > crash.DetectedBy:
		return BlameNone
	case cleared:
		ended = c.Last
	case c.IsLasting():
		return BlameLasting
	case c.Blocks(), c.BlocksContainers(): // the latter never counts as lasting, because a job can fill the cache's disk
		return BlamePresent
	}
	if ended <= crash.Started || crash.At.Sub(ended) > lookback {
		return BlameNone
	}
	return BlamePassed
}

// stallRecovery is how long a program has to show progress after a stall.
const stallRecovery = 30 * time.Second

// MayStall reports whether the condition can be holding up a program that will continue by itself, as a busy file
// server does. cleared is as yielded by Status.Recent.
func (c *Condition) MayStall(cleared bool, now job.Time) bool {
	if c.Owner != OwnerProbe || c.lookback() == 0 || c.Finding.Severity != SeverityDegraded || c.IsLasting() || !c.Blocks() {
		return false
	}
	return !cleared || now.Sub(c.Last) < stallRecovery
}

// Holder identifies the job that held a device when it had an error that a program can bring about.
type Holder struct {
	Job  job.ID `wire:"1"`
	Rank uint32 `wire:"2"` // position of the node in the job
	// Attempt and Generation distinguish the runs of the job's program.
	Attempt    uint32 `wire:"3"`
	Generation uint32 `wire:"4"`
	// Blamed is set once the error has followed the job to another device.
	Blamed bool `wire:"5"`
}

// SharesProgram reports whether two conditions are the same error under the same job, at most an hour apart. A wide
// job can meet two devices that fail by themselves, so an error that is often the hardware's must also keep its rank.
func (c *Condition) SharesProgram(other *Condition) bool {
	a, b := c.Holder, other.Holder
	if a == nil || b == nil || c.Finding.Check != other.Finding.Check || c.Finding.ErrorCode != other.Finding.ErrorCode {
		return false
	}
	hasFollowed := a.Rank == b.Rank || b.Blamed || c.Finding.Response().Program == MayImitate
	return a.Job == b.Job && hasFollowed && c.Last.Sub(other.Last) < clearedMemory
}

// BlameProgram puts the error of a condition with a Holder down to that job's program.
func (c *Condition) BlameProgram() {
	c.Holder = new(*c.Holder)
	c.Holder.Blamed = true
	if c.Finding.Response().Program == MayImitate {
		c.Finding.Severity = SeverityApplication
	}
}
