package main

import (
	"testing"

	"muster/cmd/slurm/cli"
)

// Host names may come from an argument, standard input or a file.
func TestScontrol_ShowHostlist(t *testing.T) {
	for _, c := range []struct{ word, stdin, want string }{
		{"b2,b1", "", "b[2,1]\n"}, {"-", "b1\nb2,b3\n", "b[1-3]\n"}, {"-", "", "\n"}, {"/dev/null", "", "\n"},
	} {
		code, stdout, stderr := runOffline(t, "/", c.stdin, "scontrol", "show", "hostlist", c.word)
		if code != 0 || stdout != c.want || stderr != "" {
			t.Errorf("%s: exit %d, %q %q, want %q", c.word, code, stdout, stderr, c.want)
		}
	}
}

// SLURM_EXIT_ERROR lets scripts distinguish failures of srun from those of their program.
func TestExitCodeVariables(t *testing.T) {
	in := &cli.Invocation{Getenv: func(name string) (string, bool) {
		v, ok := map[string]string{"SLURM_EXIT_ERROR": "9", "SLURM_EXIT_IMMEDIATE": "x"}[name]
		return v, ok
	}}
	if in.ErrorExitCode() != 9 || in.ImmediateExitCode() != 9 {
		t.Errorf("exit codes %d and %d, want 9", in.ErrorExitCode(), in.ImmediateExitCode())
	}
}
