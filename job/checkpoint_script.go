package job

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"strings"
)

// A node ends the script of a job that has saved after a checkpoint warning. No ordinary signal lets every shell run its
// traps and then nothing else: dash has no EXIT trap for a signal, and a script goes on after a trap. The node's copy of
// the script therefore gets traps for two signals that nothing else uses.
const (
	SignalExit         = 63
	SignalTrapThenExit = 64 // the script's trap for the checkpoint signal runs first
)

// SignalOfSparedStep is ignored by an srun with --no-checkpoint-signal, and by no other. That tells its node, which need
// not run any of its tasks and never reads the memory of a process, not to wait for it after a warning.
const SignalOfSparedStep = SignalExit

// AddExitTraps returns a script for sh, dash or bash with the traps. They precede its first command on the same line,
// so that line numbers stay, and so do the directives of a script that submits itself. Other scripts are unchanged.
func AddExitTraps(script []byte, sig uint8) []byte {
	first, _, _ := bytes.Cut(script, []byte("\n"))
	words := strings.Fields(strings.TrimPrefix(string(first), "#!"))
	if len(words) > 1 && path.Base(words[0]) == "env" {
		words = slices.DeleteFunc(words[1:], func(word string) bool { return word == "-S" })
	}
	if len(words) == 0 || !slices.Contains([]string{"sh", "dash", "bash"}, path.Base(words[0])) || sig >= SignalExit {
		return script
	}
	// Only bash itself can tell whether it has a trap for the signal besides one for EXIT.
	traps := fmt.Sprintf(`trap '[ -z "${BASH_VERSION-}" ] || [ -z "$(trap -p %[1]d)" ] || kill -%[1]d $$; exit %[2]d' %[3]d; trap 'kill -%[1]d $$; exit %[2]d' %[4]d; `,
		sig, ExitSaved, SignalExit, SignalTrapThenExit)
	offset := 0
	for line := range bytes.Lines(script) {
		if text := bytes.TrimSpace(line); len(text) > 0 && text[0] != '#' {
			return slices.Concat(script[:offset], []byte(traps), script[offset:])
		}
		offset += len(line)
	}
	return script
}
