// Package clitest provides helpers for testing the Slurm-compatible commands.
package clitest

import (
	"bufio"
	"bytes"

	"muster/cmd/slurm/cli"
)

// CaptureOutput calls f with a minimal Invocation and returns what it wrote to standard output and
// standard error.
func CaptureOutput(f func(*cli.Invocation)) string {
	var b bytes.Buffer
	in := &cli.Invocation{Name: "test", Stdout: bufio.NewWriter(&b), Stderr: &b}
	f(in)
	in.Stdout.Flush()
	return b.String()
}
