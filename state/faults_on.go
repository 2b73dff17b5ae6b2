//go:build faults

package state

// shuffleTargets returns the targets in map iteration order, which makes Apply nondeterministic.
func shuffleTargets(list []Target) []Target {
	at := map[int]Target{}
	for i, t := range list {
		at[i] = t
	}
	out := make([]Target, 0, len(list))
	for _, t := range at {
		out = append(out, t)
	}
	return out
}
