// Package chaos injects faults into whole clusters of the real binaries and checks that everything
// the cluster acknowledged actually happened, exactly once.
//
// There are three fixtures:
//   - rig puts the daemons' data on faultfs disks, for power losses and disk faults. It needs
//     root and /dev/fuse.
//   - networkRig routes controller traffic through TCP proxies, partitions it, and checks the
//     clients' history for linearizability with porcupine.
//   - fencedCluster checks that leases keep two attempts of a job from running at the same time,
//     with requeues (TestLeases) and with recoveries in place (TestRecovery).
//
// TestLiveHeapIsFlat injects no faults; it runs CHAOS_JOBS short jobs and looks for memory leaks.
//
// Jobs append to a proof file ($PROOF), which records what ran independently of Muster's
// accounting. CHAOS_ROUNDS sets the number of fault rounds and CHAOS_SEED the random seed. The
// tests in planted_test.go check the fixtures themselves against binaries with deliberate bugs.
package chaos
