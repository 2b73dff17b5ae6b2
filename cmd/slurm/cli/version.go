package cli

import (
	"fmt"

	"muster/api"
	"muster/internal/version"
)

// PrintVersion prints the output of --version and returns exit code 0. It starts with the compatible
// Slurm release, because tools look for "slurm NN.NN".
func PrintVersion(in *Invocation) int {
	fmt.Fprintf(in.Stdout, "slurm %s-muster-%s\n", api.SlurmVersion, version.Number)
	return 0
}
