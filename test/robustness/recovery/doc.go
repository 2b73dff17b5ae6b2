// Package recovery tests the decisions of the health policy on development clusters: no harmless noise interrupts
// a job, and a job recovers from a crash for every check that can explain one.
//
// The tests take minutes, so they need the build tag full. make pilot and make test-full run them.
package recovery
