package cli

import (
	"fmt"
)

// slurmVersion is the Slurm release that the commands are compatible with; tools look for "slurm
// NN.NN" in the output of --version. musterVersion is Muster's own version.
const (
	slurmVersion  = "26.05.3"
	musterVersion = "0.1.0"
)

// PrintVersion prints the output of --version and returns exit code 0.
func PrintVersion(in *Invocation) int {
	fmt.Fprintf(in.Stdout, "slurm %s-muster-%s\n", slurmVersion, musterVersion)
	return 0
}
