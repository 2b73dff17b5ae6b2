//go:build !faults

package state

// shuffleTargets returns list unchanged. With the faults build tag it injects the faults.Unsorted
// bug.
func unsorted(list []Target) []Target { return list }
