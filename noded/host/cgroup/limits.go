package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/fs"
	"github.com/opencontainers/cgroups/fs2"
)

// Limits holds the resource limits of a job. A zero value means no limit.
type Limits struct {
	MemoryMB      uint64
	PIDs          uint64
	CPUs          string   // cpuset list of host CPUs, such as "0-3,8"
	DeniedDevices []string // device files that the job may not open
	HasDevices    bool     // the job has device files, which its steps may be denied
	Channels      Channels
	// HugePages is the number of pages that the job may use, by page size in bytes. Here zero
	// means none, and an unlisted size is unlimited. See Tree.EnableHugePages.
	HugePages map[uint64]uint64
}

// needsDeviceRules reports whether the job or one of its steps may need device rules.
func (l *Limits) needsDeviceRules() bool {
	return len(l.DeniedDevices) > 0 || l.HasDevices || l.Channels.Major != 0
}

// applyLimits sets the limits of a new group.
func (t *Tree) applyLimits(g *Group, l Limits) error {
	if !t.has("cpuset") {
		l.CPUs = ""
	}
	if !t.HasMemory() {
		l.MemoryMB = 0
	}
	if !t.has("pids") {
		l.PIDs = 0
	}
	if err := g.setResourceLimits(l); err != nil {
		return err
	}
	return t.applyDeviceRules(g, l)
}

// applyDeviceRules restricts the devices of a new group, if the host can.
func (t *Tree) applyDeviceRules(g *Group, l Limits) error {
	if t.DeviceRulesError() != nil {
		return nil
	}
	if len(l.DeniedDevices) > 0 {
		if err := g.denyDeviceFiles(l.DeniedDevices); err != nil {
			return err
		}
	}
	return g.denyOtherChannels(l.Channels) // last, because denyDeviceFiles replaces a v2 cgroup's rules
}

// setResourceLimits sets the memory, process and CPU limits. Memory plus swap is limited to the
// same value as memory.
func (g *Group) setResourceLimits(l Limits) error {
	r := &cgroups.Resources{SkipDevices: true, Memory: int64(l.MemoryMB << 20), MemorySwap: int64(l.MemoryMB << 20), CpusetCpus: l.CPUs}
	if l.PIDs != 0 {
		r.PidsLimit = new(int64(l.PIDs))
	}
	var err error
	if g.unified {
		err = setV2(g.v2, r)
	} else {
		err = setV1(g.dirs, r)
	}
	if err != nil {
		return fmt.Errorf("set limits of cgroup %s: %w", g.name, err)
	}
	return nil
}

func setV2(dir string, r *cgroups.Resources) error {
	m, err := fs2.NewManager(&cgroups.Cgroup{}, dir)
	if err != nil {
		return err
	}
	return m.Set(r)
}

// setV1 applies r to the v1 cgroups in dirs, which is keyed by controller. It can only lower a memory limit.
func setV1(dirs map[string]string, r *cgroups.Resources) error {
	if dir := dirs["memory"]; dir != "" && r.Memory != 0 {
		limit := strconv.FormatInt(r.Memory, 10)
		if err := write(filepath.Join(dir, "memory.limit_in_bytes"), limit); err != nil {
			return err
		}
		// Not every kernel accounts for swap.
		if err := write(filepath.Join(dir, "memory.memsw.limit_in_bytes"), limit); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if dir := dirs["pids"]; dir != "" && r.PidsLimit != nil {
		if err := write(filepath.Join(dir, "pids.max"), strconv.FormatInt(*r.PidsLimit, 10)); err != nil {
			return err
		}
	}
	if dir := dirs["cpuset"]; dir != "" && r.CpusetCpus != "" {
		return initCpuset(dir, r)
	}
	return nil
}

// initCpuset makes a v1 cpuset usable. It starts out empty and inherits from its parent whatever r
// does not set.
func initCpuset(dir string, r *cgroups.Resources) error {
	const noProcess = -1
	return new(fs.CpusetGroup).ApplyDir(dir, r, noProcess)
}
