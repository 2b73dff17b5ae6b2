// Package requestfuzz checks that no sequence of requests from unprivileged users harms a
// controller.
//
// A seed determines a cluster configuration and a sequence of steps. A step is a request, possibly
// mutated, repeated or retried, or an advance of time. Requests pass through the real authorizer,
// handlers and state machine. The real scheduler and periodic tasks run between requests. Raft, the
// ledger and the nodes are simulated. checks_test.go holds the invariants and bounds_test.go their
// limits.
//
// Each sequence runs in a child process, so that a panic or a request that takes gigabytes becomes
// a finding instead of ending the run.
//
//	go test ./test/robustness/requestfuzz                      # the first few seeds
//	make fuzz FUZZ_TIME=10m FUZZ_SEED=1000          # seeds from 1000 on, then a summary
//	REQUESTFUZZ_SEED=1234 go test -v -run TestSequence ./test/robustness/requestfuzz
//
// The last command replays one sequence in the test process and prints every step. It accepts
// -cpuprofile and -memprofile. The generator looks at the cluster's state, so a seed yields the
// same sequence only at the same commit.
package requestfuzz
