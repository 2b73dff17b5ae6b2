// Package year drives a controller's components through a year of virtual time. "A year in one test" in
// docs/internals/testing.md says which of them are real.
package year
