package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"muster/noded/container"
	"muster/noded/container/cdi"
	"muster/noded/container/image"
	"muster/noded/container/sandbox"
)

// probe implements container.ProbeCommand and returns the exit code.
func probe(dir string) int {
	if err := runProbe(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func runProbe(dir string) error {
	spec, err := container.ReadSpec(dir)
	if err != nil {
		return err
	}
	edits, err := cdi.Resolve(spec.Site.CDIDirs, *spec.Probe)
	if err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(filepath.Join(spec.Options.Image, "etc"), 0o755), os.Mkdir(spec.Cache.Dir, 0o700)); err != nil {
		return err
	}
	if err := sandbox.Start(dir, spec); err != nil {
		return err
	}
	task := exec.Command("/proc/self/exe", container.EnterCommand, dir, filepath.Join(container.BinDir, container.Program), container.NoopCommand)
	output, taskErr := task.CombinedOutput()
	if err := sandbox.Stop(dir, spec, func(string) {}); err != nil {
		return err
	}
	syscall.Wait4(-1, nil, syscall.WNOHANG, nil) // the monitor, which the host's init might not reap
	if reason := bytes.TrimSpace(output); taskErr != nil && len(reason) > 0 {
		return errors.New(string(reason))
	}
	if taskErr != nil {
		return taskErr
	}
	if edits.Stale != "" {
		fmt.Println(edits.Stale)
	}
	if err := image.CheckTools(); err != nil {
		fmt.Println(err)
	}
	return nil
}
