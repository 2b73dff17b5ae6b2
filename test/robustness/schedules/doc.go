// Package schedules runs seeded schedules of overlapping faults in the virtual time of testing/synctest.
//
// Three real controllers with the default timers, the node daemon's link, the agent and api.Client run on a simulated
// network and disks that can hang. The nodes start no processes. Besides safety, a schedule checks two rules of progress:
//
//   - While a quorum works and can be reached, calls finish in a bounded time, and waits end soon after their event.
//   - An outage that is shorter than node_timeout harms no job.
//
// A seed determines the faults and the jobs, but not the order of goroutines, so a failure keeps its log.
package schedules
