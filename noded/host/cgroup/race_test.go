//go:build race

package cgroup

// raceEnabled is true under the race detector, which multiplies the workloads' memory use.
const raceEnabled = true
