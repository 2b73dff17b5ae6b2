// Package siteprogram runs programs that the site has configured, such as prologs and epilogs.
package siteprogram

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"muster/internal/capture"
)

const systemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// PathEnv returns the PATH entry for site programs. It includes the directory of this executable, in which the
// Slurm commands are installed too. That comes first, because Slurm's own are in /usr/bin while a site migrates.
func PathEnv() string {
	self, err := os.Executable()
	if dir := filepath.Dir(self); err == nil && !slices.Contains(filepath.SplitList(systemPath), dir) {
		return "PATH=" + dir + ":" + systemPath
	}
	return "PATH=" + systemPath
}

// maxOutput is how many trailing bytes of a failed program's output its error includes.
const maxOutput = 1 << 10

// Run runs a site program and kills its process group after limit. configure adjusts
// the command before it starts. A returned error includes the tail of the program's output, unless
// configure has set Stdout, which then also receives the standard error.
func Run(ctx context.Context, limit time.Duration, args []string, configure func(*exec.Cmd)) error {
	timeoutCtx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cmd := exec.CommandContext(timeoutCtx, args[0], args[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second // leftover children may hold the output pipe open
	configure(cmd)
	output := capture.Tail{Max: maxOutput}
	if cmd.Stdout == nil {
		cmd.Stdout = &output
	}
	cmd.Stderr = cmd.Stdout
	err := cmd.Run()
	if errors.Is(err, exec.ErrWaitDelay) {
		err = nil // the program itself succeeded
	}
	switch {
	case err == nil:
		return nil
	case timeoutCtx.Err() == context.DeadlineExceeded:
		err = fmt.Errorf("killed after timeout of %s", limit)
	}
	if text := strings.TrimSpace(string(output.Bytes)); text != "" {
		return &OutputError{Err: err, Output: text}
	}
	return err
}

// OutputError is the failure of a program that has printed something.
type OutputError struct {
	Err    error
	Output string // the end of its standard output and standard error
}

// Error returns the failure followed by the output.
func (e *OutputError) Error() string { return e.Err.Error() + ": " + e.Output }

// Unwrap returns e.Err.
func (e *OutputError) Unwrap() error { return e.Err }

// Expand returns the programs that absolute glob(7) patterns match. It keeps the order of the
// patterns and sorts the matches of each in reverse, as Slurm does (slurm.conf(5), Prolog). A pattern
// without a match is an error.
func Expand(patterns []string) ([]string, error) {
	var programs []string
	for _, pattern := range patterns {
		matches, err := filepath.Glob(strings.ReplaceAll(pattern, "[!", "[^"))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", pattern, err)
		}
		matches = slices.DeleteFunc(matches, func(path string) bool { return matchesHiddenName(pattern, path) })
		if len(matches) == 0 {
			return nil, fmt.Errorf("%s: no such program", pattern)
		}
		slices.Sort(matches)
		slices.Reverse(matches)
		programs = append(programs, matches...)
	}
	return programs, nil
}

// CheckExecutable returns an error unless path is a program.
func CheckExecutable(path string) error {
	info, err := os.Stat(path)
	if err == nil && (!info.Mode().IsRegular() || info.Mode().Perm()&0o111 == 0) {
		return fmt.Errorf("%s is not executable", path)
	}
	return err
}

// matchesHiddenName reports whether a wildcard in pattern has matched the leading dot of a name in
// path, such as an editor's swap file. filepath.Glob allows that, and glob(7) does not.
func matchesHiddenName(pattern, path string) bool {
	for pattern, path = filepath.Clean(pattern), filepath.Clean(path); path != filepath.Dir(path); pattern, path = filepath.Dir(pattern), filepath.Dir(path) {
		if strings.HasPrefix(filepath.Base(path), ".") && !strings.HasPrefix(filepath.Base(pattern), ".") {
			return true
		}
	}
	return false
}
