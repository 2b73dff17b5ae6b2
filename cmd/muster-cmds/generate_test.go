package main

import (
	"os/exec"
	"strings"
	"testing"
)

func mustGenerate(t *testing.T, format, command string) string {
	t.Helper()
	text, err := generate([]string{format, command})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestManual_ListsEveryOption(t *testing.T) {
	for _, command := range allCommands() {
		page := strings.ReplaceAll(mustGenerate(t, "manual", command), `\-`, "-")
		flags := helpOf(command).Flags
		if len(flags) == 0 {
			t.Errorf("%s has no options", command)
		}
		for _, f := range flags {
			if len(f.Name) > 1 && !strings.Contains(page, "--"+f.Name) {
				t.Errorf("the manual page of %s lacks --%s", command, f.Name)
			}
		}
	}
}

func TestBashCompletion(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("bash is not installed")
	}
	// The words are split as bash splits them, so "=" is a word of its own.
	const driver = `
		sinfo() { printf '%s\n' debug gpu; }
		compopt() { :; }
		COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
		"_muster_$1"
		echo "${COMPREPLY[*]}"`
	for line, want := range map[string]string{
		"sbatch --parti":         "--partition=",
		"sbatch --partition = g": "gpu",
		"sbatch --partition =":   "debug gpu",
		"squeue -p d":            "debug",
		"squeue --noh":           "--noheader",
		"sbatch job":             "", // bash then completes file names
		"sbatch --job-name = --": "",
		"scontrol requ":          "requeue requeuehold",
		"scontrol -d show par":   "partitions",
		"scontrol shutd":         "", // not supported
		"scontrol show nodes n":  "",
		"sreport user T":         "TopUsage",
	} {
		words := strings.Fields(line)
		script := mustGenerate(t, "bash", words[0]) + driver
		out, err := exec.Command("bash", append([]string{"-c", script, "bash"}, words...)...).CombinedOutput()
		if got := strings.TrimSpace(string(out)); err != nil || got != want {
			t.Errorf("%s: got %q (error: %v), want %q", line, got, err, want)
		}
	}
}
