// Package examples tests the examples/ directory. It runs the demo, and the check script of each example
// on a real cluster; the script submits the job and verifies its result.
package examples
