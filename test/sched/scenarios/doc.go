// Package scenarios tests scheduling decisions with text files. Each file in testdata describes a
// cluster, the commands that its users run and the schedule that must result. README.md explains
// the format.
//
// The commands, RPC handlers, state machine and scheduler are the real ones and run in one process.
// The nodes and the clock are simulated, so a scenario that spans days takes milliseconds.
package scenarios
