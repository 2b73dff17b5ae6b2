package dev

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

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
	vendor, models := gpuModels(declared)
	machine := c.machine(d)
	monitor := filepath.Join(c.daemonDir(d), "gpu-monitor")
	if _, err := os.Stat(machine.Root); errors.Is(err, os.ErrNotExist) {
		if err := errors.Join(machine.Create(vendor, models), os.WriteFile(monitor, []byte(monitorScript), 0o755)); err != nil {
			return nil, fmt.Errorf("create simulated hardware of node %s: %w", d.Name, err)
		}
	}
	args := []string{"--host-root", machine.Root}
	if hardware.HasBuiltInMonitor(vendor) {
		return args, c.startSimulator(d, monitor)
	}
	if len(models) > 0 {
		args = append(args, "--gpu-monitor", monitor)
	}
	return args, nil
}

// startSimulator runs hardware.Machine.Simulate until the node loses its power.
func (c *Cluster) startSimulator(d *Daemon, script string) error {
	cmd := exec.Command("/bin/sh", script, "simulate")
	cmd.Env = append(daemonEnvironment(d), c.marker(d), programsVariable+"="+c.programs)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start simulated hardware of node %s: %w", d.Name, err)
	}
	go cmd.Wait() // reap it if it exits while this command still runs
	return nil
}

// instinctType matches the GRES types of AMD's GPUs, such as mi300x.
var instinctType = regexp.MustCompile(`(?i)^mi\d`)

// gpuModels returns the model name of each declared GPU or, if there is none, of each other
// accelerator, and the vendor of the first.
func gpuModels(d *conf.Declaration) (vendor gres.Vendor, models []string) {
	hasGPUs := slices.ContainsFunc(d.GRES, func(g conf.DeclaredGRES) bool { return g.Name == gres.GPU })
	for _, g := range d.GRES {
		if g.Name != gres.GPU && (hasGPUs || !gres.IsAccelerator(g.Name)) {
			continue
		}
		vendor = cmp.Or(vendor, gres.VendorOfGRES(g.Name))
		if instinctType.MatchString(g.Type) {
			vendor = cmp.Or(vendor, gres.AMD)
		}
		vendor = cmp.Or(vendor, gres.NVIDIA)
		for range max(int(g.Count), len(g.Files)) {
			models = append(models, "Simulated "+strings.ToUpper(cmp.Or(g.Type, g.Name)))
		}
	}
	return vendor, models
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
