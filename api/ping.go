package api

import (
	"fmt"
	"slices"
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

// Summary describes the controllers' status in one line, such as "1 of 3 controllers are up; no
// quorum".
func (p *PingReply) Summary() string {
	text := fmt.Sprintf("%d of %d controllers are up", p.UpCount(), len(p.Controllers))
	switch {
	case p.Leader() != "":
		return text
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
		Hint: "a majority of the controllers must be up and able to reach each other; scontrol ping shows which are down",
	}
}
