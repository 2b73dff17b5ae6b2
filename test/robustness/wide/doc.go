// Package wide takes one job through its whole life on many nodes, and prints the cost of each phase. By default it does so
// on a few nodes with a short lease, as a test. make bench-wide runs it at width; see docs/performance.md.
package wide
