package accounting

import "muster/job"

// Hints names what the wanted job records have in common, so that the ledger can skip others without decoding them.
// They select nothing: a reader must expect any record. A record needs one value of each list that is not empty.
type Hints struct {
	Names, Accounts, QOS, Groups, Nodes []string
	Partitions, Reservations            []string // requested or allocated
	WCKeys                              []string // without the "*" of a default
	States                              []job.State
	Statuses                            []job.Status // of the job.Period
	// The bounds apply to the job.Period. A maximum of 0 is open.
	MinNodes, MaxNodes, MinCPUs, MaxCPUs uint32
	// Text is part of the job's name or of its user's, once these are in lower case.
	Text string
	// HasLinks asks for the jobs that depend on others or rerun them.
	HasLinks bool
	// KeepsRepeats exempts reruns, and all attempts of a job but the first, from the other hints.
	KeepsRepeats bool
}

// WithoutCorrectable returns the hints that no Correction can affect.
func (h Hints) WithoutCorrectable() Hints {
	h.WCKeys = nil
	h.MinCPUs = 0
	h.MaxCPUs = 0
	return h
}

// AffectsHints reports whether the correction changes a value that Hints can ask for.
func (c *CorrectedFields) AffectsHints() bool { return c.WCKey != nil || len(c.TRES) > 0 }
