package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/cmd/muster/laptopserver"
)

func TestInspectSbatch_FindsTheScriptAndItsChoice(t *testing.T) {
	dir := t.TempDir()
	for name, directive := range map[string]string{"plain.sh": "-N1", "live.sh": "--no-snapshot", "nobind.sh": "--snapshot=nobind"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n#SBATCH "+directive+"\ntrue\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for line, want := range map[string]laptopserver.Sbatch{
		"":                    {},
		"-J plain.sh":         {},
		"-N1 : -N2":           {},
		"/dev/stdin argument": {},
		"--wrap true":         {HasScript: true},
		"plain.sh live.sh":    {HasScript: true},
		"missing.sh":          {HasScript: true},
		"-N1 : -N2 live.sh":   {HasScript: true, DecidesSnapshot: true},
		"nobind.sh":           {HasScript: true, DecidesSnapshot: true},
	} {
		if got := inspectSbatch(strings.Fields(line), dir); got != want {
			t.Errorf("sbatch %s: got %+v, want %+v", line, got, want)
		}
	}
}

func TestUnknownCommand_SuggestsThoseOfALaptop(t *testing.T) {
	for typo, want := range map[string]string{"sbtach": "did you mean sbatch?", "pul": "did you mean muster pull?"} {
		if err := run(t.Context(), newApp(), []string{"muster", typo}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("muster %s: got %v, want an error with %q", typo, err, want)
		}
	}
}
