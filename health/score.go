package health

import (
	"fmt"

	"muster/job"
)

// Score is a node's number of faults, in which each fault loses half its weight every
// ScoreHalfLife. The zero value means that the node has never failed.
//
// History predicts faults too weakly to take a node out of service, so the score only orders nodes
// for wide jobs, unless the site sets Config.MoveScore.
type Score struct {
	Milli uint32   `wire:"1"` // thousandths of a fault, as of Since
	Since job.Time `wire:"2"`
}

// ScoreHalfLife is the time in which a fault loses half its weight: 14 days.
const ScoreHalfLife job.Time = 14 * 24 * 60 * 60 * 1000

const (
	oneFault = 1000
	// maxScore keeps a score, and the risk that includes it, within an int32.
	maxScore = 1000 * oneFault
)

// At returns the score at the given time, in thousandths of a fault. Within one half-life it falls
// linearly, which needs no floating point and is at most 7 % above the exponential.
func (s Score) At(now job.Time) uint32 {
	age := max(0, now-s.Since)
	halved := uint64(s.Milli) >> (age / ScoreHalfLife)
	return uint32(halved - halved*uint64(age%ScoreHalfLife)/uint64(2*ScoreHalfLife))
}

// WithFault returns the score after one more fault.
func (s Score) WithFault(now job.Time) Score {
	return Score{Milli: min(s.At(now)+oneFault, maxScore), Since: now}
}

// Risk ranks a node for wide jobs; lower is better. It is the fault score, except that nodes on
// probation rank behind all others. s may be nil.
func (s *Status) Risk(now job.Time) int32 {
	if s == nil {
		return 0
	}
	risk := int32(s.Score.At(now))
	if s.OnProbation(now) {
		risk += maxScore + 1
	}
	return risk
}

// RiskFinding returns the finding for a node whose score has just risen, and whether there is one.
func (c *Config) RiskFinding(s Score) (Finding, bool) {
	summary := fmt.Sprintf("the fault score has reached %d.%02d", s.Milli/oneFault, s.Milli%oneFault/10)
	return Finding{Check: CheckRisk, Severity: SeverityDegraded, Summary: summary}, c.MoveScore != 0 && s.Milli >= c.MoveScore
}
