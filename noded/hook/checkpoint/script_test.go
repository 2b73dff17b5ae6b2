package checkpoint

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"muster/job"
	"muster/noded/host/procs"
)

func TestAddExitTraps_KeepsLinesAndOtherLanguages(t *testing.T) {
	for script, wantPrefix := range map[string]string{
		"#!/bin/bash -l\n#SBATCH -N1\n\n  # note\nrun\n": "#!/bin/bash -l\n#SBATCH -N1\n\n  # note\ntrap ",
		"#!/usr/bin/env -S bash -e\nrun":                 "#!/usr/bin/env -S bash -e\ntrap ",
		"#! /bin/sh\nrun\n":                              "#! /bin/sh\ntrap ",
		"#!/bin/sh\n# nothing\n":                         "",
		"#!/usr/bin/env python3\nrun()\n":                "",
		"#!/bin/tcsh\nrun\n":                             "",
		"":                                               "",
	} {
		got := string(job.AddExitTraps([]byte(script), uint8(unix.SIGUSR1)))
		if wantPrefix == "" && got != script || !strings.HasPrefix(got, wantPrefix) || strings.Count(got, "\n") != strings.Count(script, "\n") {
			t.Errorf("%q became %q", script, got)
		}
	}
	const script = "#!/bin/sh\nrun\n"
	if got := string(job.AddExitTraps([]byte(script), job.SignalExit)); got != script {
		t.Errorf("the traps take the job's own checkpoint signal: %q", got)
	}
}

func TestExitSignal_LetsAsManyTrapsRunAsPossible(t *testing.T) {
	const exitTraps, pipe, interrupt = procs.SignalSet(3) << (sigExit - 1), procs.SignalSet(1) << (unix.SIGPIPE - 1), procs.SignalSet(1) << (unix.SIGINT - 1)
	for _, c := range []struct {
		process procs.Details
		want    unix.Signal
	}{
		{procs.Details{Executable: "dash", Caught: exitTraps}, sigExit},
		{procs.Details{Executable: "dash", Caught: exitTraps | usr1}, sigTrapThenExit},
		{procs.Details{Executable: "zsh", Caught: usr1}, unix.SIGUSR1},
		{procs.Details{Executable: "bash", Caught: bashAll | pipe}, unix.SIGPIPE},
		{procs.Details{Executable: "zsh"}, unix.SIGPIPE},
		{procs.Details{Executable: "zsh", Ignored: pipe}, unix.SIGKILL},
		{procs.Details{Executable: "python3", Caught: interrupt, Ignored: pipe}, unix.SIGINT},
		{procs.Details{Executable: "python3", Ignored: interrupt | pipe}, unix.SIGKILL},
	} {
		if got := exitSignal(&c.process, unix.SIGUSR1); got != c.want {
			t.Errorf("%+v gets signal %d, want %d", c.process, got, c.want)
		}
	}
}
