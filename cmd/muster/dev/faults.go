package dev

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/cmd/muster/dev/hardware"
	"muster/conf"
	"muster/gres"
)

// monitorScript is the GPU monitor of a node. It runs in the node's directory.
const monitorScript = `#!/bin/sh
cd "$(dirname "$0")" && exec "$MUSTER_DEV_PROGRAMS/muster" dev gpu-monitor --root host --jobs data/gpu-jobs "$@"
`

// programsVariable is the environment variable through which monitorScript finds muster.
const programsVariable = "MUSTER_DEV_PROGRAMS"

// machine returns the simulated hardware of a node.
func (c *Cluster) machine(d *Daemon) hardware.Machine {
	return hardware.Machine{Root: filepath.Join(c.daemonDir(d), "host")}
}

// prepareHardware creates the simulated hardware of a node unless it exists, and returns the
// arguments that make noded use it.
func (c *Cluster) prepareHardware(d *Daemon) ([]string, error) {
	declared, err := conf.LoadDeclaration(c.declarationPath(d.Name))
	if err != nil {
		return nil, err
	}
	models := gpuModels(declared)
	machine := c.machine(d)
	monitor := filepath.Join(c.daemonDir(d), "gpu-monitor")
	if _, err := os.Stat(machine.Root); errors.Is(err, os.ErrNotExist) {
		if err := errors.Join(machine.Create(models), os.WriteFile(monitor, []byte(monitorScript), 0o755)); err != nil {
			return nil, fmt.Errorf("create simulated hardware of node %s: %w", d.Name, err)
		}
	}
	args := []string{"--host-root", machine.Root}
	if len(models) > 0 {
		args = append(args, "--gpu-monitor", monitor)
	}
	return args, nil
}

// gpuModels returns the model name of each declared GPU or, if there is none, of each other
// accelerator.
func gpuModels(d *conf.Declaration) []string {
	hasGPUs := slices.ContainsFunc(d.GRES, func(g conf.DeclaredGRES) bool { return g.Name == gres.GPU })
	var models []string
	for _, g := range d.GRES {
		if g.Name != gres.GPU && (hasGPUs || !gres.IsAccelerator(g.Name)) {
			continue
		}
		for range max(int(g.Count), len(g.Files)) {
			models = append(models, "Simulated "+strings.ToUpper(cmp.Or(g.Type, g.Name)))
		}
	}
	return models
}

// findNode returns the node with the given name.
func (c *Cluster) findNode(name string) (*Daemon, error) {
	var names []string
	for _, d := range c.daemonsOfKind(kindNode) {
		if d.Name == name {
			return d, nil
		}
		names = append(names, d.Name)
	}
	return nil, fmt.Errorf("unknown node %s; the nodes are %s", name, strings.Join(names, ", "))
}

// InjectFault adds a fault to the simulated hardware of a node.
func (c *Cluster) InjectFault(node string, f hardware.Fault) error {
	d, err := c.findNode(node)
	if err != nil {
		return err
	}
	if err := c.machine(d).Inject(f); err != nil {
		return fmt.Errorf("inject %s on node %s: %w", f.Kind, node, err)
	}
	return nil
}

// ClearFaults removes all faults of a node, including its silence.
func (c *Cluster) ClearFaults(node string) error {
	d, err := c.findNode(node)
	if err != nil {
		return err
	}
	return errors.Join(c.machine(d).Clear(), c.endSilence(d))
}

// ClearGPUFaults removes the faults of one GPU of a node.
func (c *Cluster) ClearGPUFaults(node string, gpu int) error {
	d, err := c.findNode(node)
	if err != nil {
		return err
	}
	if err := c.machine(d).ClearGPU(gpu); err != nil {
		return fmt.Errorf("clear faults on node %s: %w", node, err)
	}
	return nil
}
