//go:build !faults

package state

// shuffleTargets returns list unchanged. With the faults build tag it injects the faults.Unsorted
// bug.
func shuffleTargets(list []Target) []Target { return list }
