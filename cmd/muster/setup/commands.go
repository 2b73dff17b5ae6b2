package setup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"muster/internal/shellword"
)

// printCommandsNote tells the administrator if typing sbatch would not run Muster's.
func (h *Host) printCommandsNote() {
	self, err := os.Executable()
	if err != nil {
		return // the note is only advice
	}
	if note := commandsNote(filepath.Dir(self)); note != "" {
		h.printf("%s", note)
	}
}

// commandsNote returns advice if the sbatch in PATH is missing or is not the one in dir, and otherwise "".
func commandsNote(dir string) string {
	path, err := exec.LookPath("sbatch")
	if err != nil {
		return "sbatch and the other Slurm commands are not in PATH; install the package muster-client."
	}
	found, foundErr := os.Stat(path)
	own, ownErr := os.Stat(filepath.Join(dir, "sbatch"))
	if foundErr != nil || ownErr != nil || os.SameFile(found, own) {
		return ""
	}
	return fmt.Sprintf("%s is not Muster's. To use Muster's commands, run: export PATH=%s:$PATH", path, shellword.Quote(dir))
}
