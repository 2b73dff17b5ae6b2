// Package cli holds the code shared by the Slurm-compatible commands.
//
// Each command is a function that takes an Invocation and returns an exit code. The Invocation
// carries the arguments, standard streams, environment, clock and cluster connection, so that
// tests can replace them. Its methods parse options, send RPCs, and print errors and JSON or YAML
// documents in Slurm's formats. Help describes a command's --help output.
package cli

import (
	"bufio"
	"fmt"
	"io"
	"strconv"
	"time"

	"muster/api"
	"muster/slurm/dataparser"
)

// Invocation is one run of a command, with its arguments and its access to the outside world.
type Invocation struct {
	Name    string // command name, such as "sbatch"
	Args    []string
	Stdin   io.Reader
	Stdout  *bufio.Writer // flushed by main
	Stderr  io.Writer
	Environ []string
	Getenv  func(string) (string, bool)
	Dir     string // working directory
	UID     uint32
	Now     func() time.Time // current time in the user's time zone
	Connect func() (*api.Client, error)
	OnHelp  func(Help) // if not nil, receives the content of --help

	dataParser dataparser.Version // selected by --json or --yaml; 0 for the default
}

// Env returns the value of an environment variable, or "" if it is not set.
func (in *Invocation) Env(name string) string {
	s, _ := in.Getenv(name)
	return s
}

// ErrorExitCode returns the exit code for a failure of the command itself, as opposed to the
// program it runs: SLURM_EXIT_ERROR if set, otherwise 1. See srun(1).
func (in *Invocation) ErrorExitCode() int { return in.exitCodeFromEnv("SLURM_EXIT_ERROR", 1) }

// ImmediateExitCode returns the exit code for --immediate when no resources are free:
// SLURM_EXIT_IMMEDIATE if set, otherwise ErrorExitCode.
func (in *Invocation) ImmediateExitCode() int {
	return in.exitCodeFromEnv("SLURM_EXIT_IMMEDIATE", in.ErrorExitCode())
}

func (in *Invocation) exitCodeFromEnv(variable string, fallback int) int {
	if n, err := strconv.ParseUint(in.Env(variable), 10, 8); err == nil && n > 0 {
		return int(n)
	}
	return fallback
}

// Errorf prints a "COMMAND: error: ..." line to standard error, as Slurm's commands do.
func (in *Invocation) Errorf(format string, args ...any) {
	fmt.Fprintf(in.Stderr, in.Name+": error: "+format+"\n", args...)
}
