package cgroup

import (
	"fmt"
	"path/filepath"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/fs"
	"github.com/opencontainers/cgroups/fs2"
)

// Limits bound what a job may use. Zero is no limit.
type Limits struct {
	MemoryMB uint64
	PIDs     uint64
	CPUs     string   // list of the host's CPUs, as in 0-3,8
	Deny     []string // device files that the job may not open
	Devices  bool     // the job has device files, which its parts may be kept from
	// HugePages is how many pages the job may use, by their size in bytes. Here zero is none; a size that
	// is not listed has no limit. See Tree.EnableHugePages.
	HugePages map[uint64]uint64
}

// rules tells whether the job has rules for devices, or a part of it may have some.
func (l *Limits) rules() bool { return len(l.Deny) > 0 || l.Devices }

// limit sets the limits of a group, also over those of an earlier job.
func (t *Tree) limit(g *Group, l Limits) error {
	if err := g.bound(l); err != nil || len(l.Deny) == 0 || t.DeviceRules() != nil {
		return err
	}
	return g.deny(l.Deny)
}

// bound sets the limits on memory, processes and CPUs that differ from those that the group has:
// most jobs are like the one before. Memory and swap together get no more than memory alone.
func (g *Group) bound(l Limits) error {
	r := &cgroups.Resources{SkipDevices: true}
	if l.MemoryMB != g.limits.MemoryMB {
		r.Memory = int64(l.MemoryMB << 20)
		r.MemorySwap = int64(l.MemoryMB << 20)
	}
	if l.PIDs != g.limits.PIDs {
		r.PidsLimit = new(int64(l.PIDs))
	}
	if l.CPUs != g.limits.CPUs {
		r.CpusetCpus = l.CPUs
	}
	var err error
	if g.pure {
		err = set2(g.v2, r)
	} else {
		err = set1(g.dirs, r)
	}
	if err != nil {
		return fmt.Errorf("limits of control group %s: %w", g.name, err)
	}
	g.limits = l
	return nil
}

func set2(dir string, r *cgroups.Resources) error {
	m, err := fs2.NewManager(&cgroups.Cgroup{}, dir)
	if err != nil {
		return err
	}
	return m.Set(r)
}

// set1 sets limits in those of the v1 groups that are there, by controller.
func set1(dirs map[string]string, r *cgroups.Resources) error {
	if dir := dirs["memory"]; dir != "" && r.Memory != 0 {
		if !cgroups.PathExists(filepath.Join(dir, "memory.memsw.limit_in_bytes")) { // not every kernel counts swap
			r.MemorySwap = 0
		}
		if err := new(fs.MemoryGroup).Set(dir, r); err != nil {
			return err
		}
	}
	if dir := dirs["pids"]; dir != "" {
		if err := new(fs.PidsGroup).Set(dir, r); err != nil {
			return err
		}
	}
	if dir := dirs["cpuset"]; dir != "" && r.CpusetCpus != "" {
		return setCPUs(dir, r)
	}
	return nil
}

// setCPUs makes a v1 cpuset usable: it begins empty, and gets from its parent what r does not say.
func setCPUs(dir string, r *cgroups.Resources) error {
	const noProcess = -1
	return new(fs.CpusetGroup).ApplyDir(dir, r, noProcess)
}
