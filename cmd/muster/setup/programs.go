package setup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"muster/internal/shellword"
)

// InstallRemedy says how to obtain the programs, links and services that a host lacks.
const InstallRemedy = "install Muster's packages, or run make install in its source directory"

// ProgramDir returns the directory of this executable, which also holds Muster's other programs.
func ProgramDir() (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", err
	}
	path, err = filepath.EvalSymlinks(path)
	if err != nil {
		return "", err
	}
	return filepath.Dir(path), nil
}

// FindProgram returns the path of one of Muster's programs in dir.
func FindProgram(dir, name string) (string, error) {
	path, err := exec.LookPath(filepath.Join(dir, name))
	if err != nil {
		return "", fmt.Errorf("%w; Muster needs all of its programs in one directory: %s", err, InstallRemedy)
	}
	return path, nil
}

// Links maps the names of the symbolic links that belong beside the programs to their targets.
func Links() map[string]string {
	const commands = "sacct sacctmgr salloc sattach sbatch sbcast scancel scontrol scrontab " +
		"sdiag seff sinfo sprio squeue sreport sshare srun sstat strigger swait"
	links := map[string]string{"enroot": "muster-user-helper"}
	for name := range strings.FieldsSeq(commands) {
		links[name] = "muster-cmds"
	}
	return links
}

// LacksLinks reports whether dir has muster-cmds without its links, as after go install.
func LacksLinks(dir string) bool {
	return exists(filepath.Join(dir, "muster-cmds")) && !exists(filepath.Join(dir, "sbatch"))
}

// DescribeMissingLinks returns the problem of a directory for which LacksLinks is true, and its fix.
func DescribeMissingLinks(dir string) (problem, fix string) {
	return dir + " lacks sbatch and the other links to muster-cmds, which go install does not create, so users and jobs have no Slurm commands",
		"To create them, " + InstallRemedy + ". To try Muster without them, use muster dev up."
}

// printCommandsNote tells the administrator if typing sbatch would not run Muster's.
func (h *Host) printCommandsNote() {
	dir, err := ProgramDir()
	if err != nil {
		return // the note is only advice
	}
	if note := commandsNote(dir); note != "" {
		h.printf("%s", note)
	}
}

// commandsNote returns advice if the sbatch in PATH is missing or is not the one in dir, and otherwise "".
func commandsNote(dir string) string {
	if LacksLinks(dir) {
		problem, fix := DescribeMissingLinks(dir)
		return "Warning: " + problem + ". " + fix
	}
	path, err := exec.LookPath("sbatch")
	if err != nil {
		return "sbatch and the other Slurm commands are not in PATH; install the package muster-client, or run: export PATH=" + shellword.Quote(dir) + ":$PATH"
	}
	found, foundErr := os.Stat(path)
	own, ownErr := os.Stat(filepath.Join(dir, "sbatch"))
	if foundErr != nil || ownErr != nil || os.SameFile(found, own) {
		return ""
	}
	return fmt.Sprintf("%s is not Muster's. To use Muster's commands, run: export PATH=%s:$PATH", path, shellword.Quote(dir))
}
