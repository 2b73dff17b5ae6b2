// Package bundle runs a task in an OCI runtime bundle (Slurm's --container) with runc.
package bundle

import (
	"errors"

	"muster/noded/container"
)

// Run runs args in the bundle spec.Options.Bundle, with the environment and descriptors of this
// process, and returns the task's exit code. dir is the container's directory, which all tasks of the
// step share.
func Run(dir string, spec *container.Spec, args []string) (int, error) {
	return 0, errors.New("TODO bundle")
}
