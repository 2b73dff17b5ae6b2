package transfer

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"muster/internal/capture"
	"muster/internal/retry"
	"muster/internal/sharedpath"
)

// maxErrorBytes is how much of a program's output an error includes.
const maxErrorBytes = 512

// exitTempFail is EX_TEMPFAIL of sysexits.h, with which the site's program asks for a retry.
const exitTempFail = 75

// siteCopy is the engine that runs the site's copy program, of which it holds the leading arguments.
type siteCopy []string

func (c siteCopy) fetch(ctx context.Context, source, dir string, m *meter) error {
	if err := sharedpath.CheckSource(source); err != nil {
		return err
	}
	return c.run(ctx, source, dir+"/", m)
}

func (c siteCopy) save(ctx context.Context, result, destination string, m *meter) error {
	if err := sharedpath.CheckDestination(destination); err != nil {
		return err
	}
	return c.run(ctx, result, destination, m)
}

func (c siteCopy) run(ctx context.Context, from, to string, m *meter) error {
	output := capture.Tail{Max: maxErrorBytes}
	cmd := exec.CommandContext(ctx, c[0], slices.Concat(c[1:], []string{from, to})...)
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.WaitDelay = time.Second // leftover children may hold the pipe open
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	go estimateProgress(cmd.Process.Pid, from, m, exited)
	err := cmd.Wait()
	close(exited)
	if cmd.ProcessState.Success() {
		return nil
	}
	err = fmt.Errorf("%s: %w: %s", c[0], describeKill(cmd.ProcessState, err), strings.TrimSpace(string(output.Bytes)))
	if cmd.ProcessState.ExitCode() == exitTempFail {
		return &retry.TransientError{Err: err}
	}
	return err
}

// estimateProgress counts the bytes that a process writes, against the size of a local source, until exited is closed.
// It leaves a quick copy alone, because listing the source has a cost.
func estimateProgress(pid int, source string, m *meter, exited <-chan struct{}) {
	for isFirst := true; ; isFirst = false {
		select {
		case <-exited:
			m.done.Store(max(m.done.Load(), m.total.Load()))
			return
		case <-time.After(time.Second):
		}
		if isFirst && filepath.IsAbs(source) {
			if from, err := sharedpath.ResolveSource(source); err == nil {
				if entries, err := new(treeCopy).list(from.Place); err == nil {
					m.total.Store(totalBytes(entries))
				}
			}
		}
		var read, written int64
		counters, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid)) // the process may have exited
		if _, err := fmt.Sscanf(string(counters), "rchar: %d\nwchar: %d", &read, &written); err == nil {
			m.done.Store(written)
		}
	}
}
