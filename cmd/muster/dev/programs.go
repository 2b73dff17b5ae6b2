package dev

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"muster/cmd/muster/setup"
	"muster/internal/atomicfile"
)

// programsDir is the directory in which a cluster completes an installation that lacks the Slurm commands, as one by
// go install does. The daemons run from it, because they give jobs the commands that are beside their own executable.
const programsDir = "programs"

// The programs that a cluster needs, and those that it uses if they are installed.
var (
	requiredPrograms = []string{"muster", "musterd", "muster-shepherd", "muster-cmds", "muster-user-helper"}
	optionalPrograms = []string{"muster-nvml", "muster-pmix"}
)

// Path returns the entries of PATH with which a shell finds the programs in the directory installed, and the Slurm commands.
func (c *Cluster) Path(installed string) string {
	if !setup.LacksLinks(installed) {
		return installed
	}
	return installed + string(filepath.ListSeparator) + c.path(programsDir)
}

// checkPrograms returns an error if dir lacks a program that a cluster needs.
func checkPrograms(dir string) error {
	for _, name := range requiredPrograms {
		if _, err := setup.FindProgram(dir, name); err != nil {
			return fmt.Errorf("%w (go install ./cmd/... is enough for muster dev)", err)
		}
	}
	return nil
}

// daemonPrograms returns the directory from which the daemons run. If that is programsDir, it first brings it up to date.
func (c *Cluster) daemonPrograms() (string, error) {
	if !setup.LacksLinks(c.programs) {
		return c.programs, nil
	}
	dir := c.path(programsDir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	var errs []error
	for _, name := range requiredPrograms {
		errs = append(errs, copyProgram(filepath.Join(c.programs, name), filepath.Join(dir, name)))
	}
	for _, name := range optionalPrograms {
		if err := copyProgram(filepath.Join(c.programs, name), filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	for name, target := range setup.Links() {
		if err := os.Symlink(target, filepath.Join(dir, name)); !errors.Is(err, fs.ErrExist) {
			errs = append(errs, err)
		}
	}
	return dir, errors.Join(errs...)
}

// copyProgram replaces the file to with a copy of from, unless it is one. A symbolic link would not do, because a
// program sees the path of the link's target as its own.
func copyProgram(from, to string) error {
	source, err := os.Stat(from)
	if err != nil {
		return err
	}
	if old, err := os.Stat(to); err == nil && old.Size() == source.Size() && old.ModTime().Equal(source.ModTime()) {
		return nil
	}
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := atomicfile.Write(to, data, 0o755); err != nil {
		return err
	}
	return os.Chtimes(to, source.ModTime(), source.ModTime())
}
