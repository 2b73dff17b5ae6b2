// Package importdiff compares muster migrate conf with Slurm by differential testing.
//
// A seeded generator writes Slurm configurations. TestImportMatchesSlurm imports each of them,
// applies the result to a state machine, and compares scontrol show config, node and partition
// field by field with the output of a real slurmctld 26.05, which is stored in testdata. A
// difference fails the test unless known_test.go lists it with a reason.
//
// TestGenerators imports the configurations in testdata/generators, which are shaped like the
// output of common deployment tools.
//
// After changing the generator, record Slurm's output again as root, where DIR is the prefix of a
// Slurm installation with the plugins auth/none and cred/none:
//
//	MUSTER_SLURM=DIR go test -tags record ./test/compat/importdiff -run TestRecord
//
// The recording runs without slurmdbd, so the generator writes no parameter that names a QOS.
package importdiff
