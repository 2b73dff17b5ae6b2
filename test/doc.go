// Package test checks the repository's structural rules: which packages may import which, that the
// replicated state machine and the scheduler are deterministic, that no package has mutable global
// state, and that exported names are documented. Its subdirectories hold the integration tests and
// test tools.
package test
