package divergence

import "muster/state"

// outcome is the result of comparing state hashes at one Raft index.
type outcome int

// Outcomes, in order of increasing precedence.
const (
	inconclusive outcome = iota // too few voters responded
	agreed                      // a quorum has the local hash, and no hash differs
	noQuorum                    // hashes differ, and none is known to have a quorum
	peerDiverged                // a quorum has the local hash, but a peer does not
	selfDiverged                // a quorum has a hash other than the local one
)

// comparison holds the controllers' state hashes at one Raft index.
type comparison struct {
	index  uint64
	local  state.Hash
	remote map[string]state.Hash // reported hashes, by controller name
}

// differing returns those of names whose hash differs from the local one.
func (c *comparison) differing(names []string) []string {
	var out []string
	for _, name := range names {
		if h, ok := c.remote[name]; ok && h != c.local {
			out = append(out, name)
		}
	}
	return out
}

// evaluate counts the votes for each hash. A quorum is a majority of all voters,
// including those that did not respond.
func (c *comparison) evaluate(voters int) outcome {
	votes := map[state.Hash]int{c.local: 1}
	maxOther := 0 // most votes for any hash other than the local one
	for _, h := range c.remote {
		votes[h]++
		if h != c.local {
			maxOther = max(maxOther, votes[h])
		}
	}
	quorum := voters/2 + 1
	switch {
	case maxOther >= quorum:
		return selfDiverged
	case maxOther > 0 && votes[c.local] >= quorum:
		return peerDiverged
	case maxOther > 0:
		return noQuorum
	case votes[c.local] >= quorum:
		return agreed
	}
	return inconclusive
}

// decisiveOutcome returns the outcome with the highest precedence, and the
// comparison that produced it. Diverged states do not converge again, so an outcome
// at any index also applies to the later ones.
func decisiveOutcome(comparisons []comparison, voters int) (outcome, *comparison) {
	result := inconclusive
	var at *comparison
	for i := range comparisons {
		if o := comparisons[i].evaluate(voters); at == nil || o > result {
			result = o
			at = &comparisons[i]
		}
	}
	return result, at
}
