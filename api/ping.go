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

// UpCount returns the number of controllers that are up.
func (p *PingReply) UpCount() int {
	up := 0
	for _, c := range p.Controllers {
		if c.Up {
			up++
		}
	}
	return up
}

// HasQuorum reports whether a majority of the voters is up.
func (p *PingReply) HasQuorum() bool {
	voters, up := 0, 0
	for _, c := range p.Controllers {
		if c.Voter {
			voters++
		}
		if c.Voter && c.Up {
			up++
		}
	}
	return 2*up > voters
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
// leader. summary is the result of PingReply.Summary.
func NewOutageError(summary string) *Error {
	return &Error{
		Kind: ErrUnavailable,
		Text: "Unable to contact slurm controller (connect failure): " + summary,
		Hint: "scontrol ping shows the state of the controllers, and muster doctor says how to restore service",
	}
}
