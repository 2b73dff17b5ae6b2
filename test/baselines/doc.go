// Command baselines reproduces published scheduling results from their traces, and compares
// Muster's scheduler on the same traces:
//
//	go run ./test/baselines TABLE --data DIR
//
// Matching the published numbers, to the digit where possible, validates the trace parsers and
// metrics in sched/sim. The baseline schedulers are small reimplementations of those in the
// papers, including their quirks, and are not part of Muster.
package main
