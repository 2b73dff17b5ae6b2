package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"syscall"

	"muster/noded/cache"
	"muster/noded/cache/dataset"
)

// stageDataset implements container.DatasetCommand and returns the exit code. noded adds the context to
// the error message.
func stageDataset(args []string) int {
	if err := runDataset(args); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func runDataset(args []string) error {
	const fixedArgs = 5
	if len(args) <= fixedArgs {
		return fmt.Errorf("got %d arguments, want CACHE_DIR MAX_BYTES PIN SOURCE VERSION COPY_PROGRAM...", len(args))
	}
	maxBytes, err := strconv.ParseInt(args[1], 10, 64)
	if err != nil {
		return fmt.Errorf("parse the cache size: %w", err)
	}
	store, err := cache.Open(args[0], maxBytes)
	if err != nil {
		return err
	}
	return dataset.Stage(context.Background(), store, dataset.Request{
		Pin:     args[2],
		Source:  args[3],
		Version: args[4],
		Scratch: ".",
		Copy:    func(source, dir string) error { return runCopyProgram(args[fixedArgs:], source, dir) },
	})
}

// runCopyProgram runs the site's copy program, which is killed if this process is.
func runCopyProgram(program []string, source, dir string) error {
	runtime.LockOSThread() // Pdeathsig fires when the parent thread exits
	defer runtime.UnlockOSThread()
	cmd := exec.Command(program[0], slices.Concat(program[1:], []string{source, dir + "/"})...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", program[0], err)
	}
	return nil
}
