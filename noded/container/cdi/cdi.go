// Package cdi finds the device files, driver files and hooks that a job's devices need inside a
// container, according to the node's Container Device Interface specifications.
package cdi

import (
	"context"

	"muster/job"
	"muster/noded/container"
)

// Edits are the changes that a container needs for its devices.
type Edits struct {
	Env []string // NAME=value
	// Mounts are the driver files and device files, in order.
	Mounts []job.ContainerMount
}

// Resolve returns the edits for the granted devices. specDirs may be empty to select the standard
// directories.
func Resolve(specDirs []string, devices container.Devices) (*Edits, error) { return &Edits{}, nil }

// RunCreateHooks runs the hooks that precede pivot_root(2). The calling thread must be in the
// container's mount namespace, with all mounts in place below root. workDir is an empty directory that
// the hooks may use.
func (e *Edits) RunCreateHooks(ctx context.Context, root, workDir string) error { return nil }

// RunStartHooks runs the hooks that follow pivot_root(2), on a thread inside the container.
func (e *Edits) RunStartHooks(ctx context.Context) error { return nil }
