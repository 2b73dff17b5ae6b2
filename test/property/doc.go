// Package property tests that jobs get what their options ask for: random command lines of sbatch
// go through its grammar, admission, the planner and the state, and what comes out is held against
// sbatch(1) by rules that share no code with them.
package property
