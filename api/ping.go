package api

import (
	"fmt"
	"slices"
	"time"
)

// Leader returns the name of the leader, or "" if there is none.
func (p *PingReply) Leader() string {
	i := slices.IndexFunc(p.Controllers, func(c ControllerRecord) bool { return c.Leader })
	if i < 0 {
		return ""
	}
	return p.Controllers[i].Name
}

// HasWorkingLeader reports whether there is a leader that can commit.
func (p *PingReply) HasWorkingLeader() bool {
	return slices.ContainsFunc(p.Controllers, func(c ControllerRecord) bool {
		return c.Leader && !c.State.IsStalled() && c.State != ControllerCannotCommit
	})
}

// IsWorking reports whether the controller responds and is not stalled.
func (c *ControllerRecord) IsWorking() bool { return c.Up && !c.State.IsStalled() }

// UpCount returns the number of controllers that respond.
func (p *PingReply) UpCount() int {
	up := 0
	for _, c := range p.Controllers {
		if c.Up {
			up++
		}
	}
	return up
}

// HasQuorum reports whether a majority of the voters is working.
func (p *PingReply) HasQuorum() bool { return p.SpareVoters() >= 0 }

// SpareVoters returns by how many the working voters exceed a majority. It is negative without one.
func (p *PingReply) SpareVoters() int {
	voters, up := 0, 0
	for _, c := range p.Controllers {
		if c.Voter {
			voters++
		}
		if c.Voter && c.IsWorking() {
			up++
		}
	}
	return up - (voters/2 + 1)
}

// ClockJump returns the controller that has HasClockJump set, or nil.
func (p *PingReply) ClockJump() *ControllerRecord {
	i := slices.IndexFunc(p.Controllers, func(c ControllerRecord) bool { return c.HasClockJump })
	if i < 0 {
		return nil
	}
	return &p.Controllers[i]
}

// DescribeClockJump says what is wrong with a controller that has HasClockJump set.
func (c *ControllerRecord) DescribeClockJump() string {
	const day = 24 * time.Hour
	days := (time.Duration(c.ClockOffsetMS) * time.Millisecond).Round(day) / day
	return fmt.Sprintf("controller %s was off for %d days, or its clock is wrong", c.Name, days)
}

// Summary describes the controllers' status in one line, such as "1 of 3 controllers are up; no
// quorum".
func (p *PingReply) Summary() string {
	text := fmt.Sprintf("%d of %d controllers are up", p.UpCount(), len(p.Controllers))
	for _, c := range p.Controllers {
		if c.State.IsStalled() || c.State == ControllerCannotCommit {
			text += "; " + c.State.Describe(c.Name)
		}
	}
	switch {
	case p.Leader() != "":
		return text
	case p.ClockJump() != nil:
		return p.ClockJump().DescribeClockJump() + "; if its date is right, run there as root: muster controllers confirm-time"
	case !p.HasQuorum():
		return text + "; no quorum"
	}
	return text + "; no leader has been elected"
}

// NewOutageError returns the ErrUnavailable error of a call that failed because the cluster has no
// working leader. summary is the result of PingReply.Summary.
func NewOutageError(summary string) *Error {
	return &Error{
		Kind: ErrUnavailable,
		Text: "Unable to contact slurm controller (connect failure): " + summary,
		Hint: "scontrol ping shows the state of the controllers, and muster doctor says how to restore service",
	}
}
