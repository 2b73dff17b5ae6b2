package migrate

import (
	"slices"
	"strconv"
	"strings"

	"muster/slurm/slurmconf"
)

// cgroupConf holds the parameters of cgroup.conf(5).
type cgroupConf struct {
	params     slurmconf.Line
	taskPlugin slurmconf.Param
	isActive   bool // task/cgroup applies the Constrain parameters
}

// constrains reports whether a Constrain parameter takes effect.
func (c *cgroupConf) constrains(name string) bool { return c.isActive && c.params.Get(name).Bool() }

// cause returns the parameter that explains why a Constrain parameter takes no effect.
func (c *cgroupConf) cause(name string) slurmconf.Param {
	if p := c.params.Get(name); p.IsSet() && c.isActive {
		return p
	}
	return c.taskPlugin
}

// importIsolation converts TaskPlugin and cgroup.conf. Slurm confines jobs only where both ask for it,
// whereas Muster does so by default.
func (m *migration) importIsolation() error {
	params, err := m.readParams("cgroup.conf")
	if err != nil {
		return err
	}
	c := &cgroupConf{params: params, taskPlugin: m.slurm.Get("TaskPlugin")}
	c.isActive = hasPlugin(c.taskPlugin, "cgroup") && !strings.EqualFold(params.Get("CgroupPlugin").Value, "disabled")
	m.importMemoryLimit(c)
	m.importCoreLimit(c)
	m.importDeviceLimit(c)
	for _, p := range params {
		convert := findRule(cgroupRules(c), p.Name)
		if convert == nil {
			m.noteLost(p.WithValue(""), "not imported: not a parameter of cgroup.conf; check its spelling")
			continue
		}
		convert(m, p)
	}
	return nil
}

// hasPlugin reports whether a list of plugins contains the named plugin, with or without its type.
func hasPlugin(p slurmconf.Param, name string) bool {
	return slices.ContainsFunc(p.List(), func(plugin string) bool { return pluginName(plugin) == name })
}

func cgroupRules(c *cgroupConf) []rule {
	const noEffect = "has no effect in Slurm without TaskPlugin=task/cgroup"
	memoryPercent := func(same float64) converter {
		return func(m *migration, p slurmconf.Param) {
			percent, err := strconv.ParseFloat(p.Value, 64)
			isLimited := c.constrains("ConstrainRAMSpace") || c.constrains("ConstrainSwapSpace")
			if !isLimited || !m.tracksMemory() || err == nil && percent == same {
				m.noteUnneeded(p, "does not change the limits of jobs")
				return
			}
			m.noteLost(p, "a job's memory and swap space together are limited to exactly the memory that it requests")
		}
	}
	return []rule{
		{"ConstrainRAMSpace ConstrainSwapSpace ConstrainCores ConstrainDevices", func(m *migration, p slurmconf.Param) {
			if p.Bool() && !c.isActive {
				m.noteUnneeded(p, noEffect)
			}
		}},
		{"SignalChildrenProcesses", func(m *migration, p slurmconf.Param) {
			if p.Bool() {
				m.section("policy").setBool("signal_children_processes", true)
			}
		}},
		{"AllowedRAMSpace MaxRAMPercent MaxSwapPercent", memoryPercent(100)},
		{"AllowedSwapSpace", memoryPercent(0)},
		{"Cgroup* SystemdTimeout IgnoreSystemd* Enable* MemorySwappiness MinRAMSpace TaskAffinity AllowedDevicesFile " +
			"ConstrainKmemSpace AllowedKmemSpace MaxKmemPercent MinKmemSpace", unneeded("noded sets up its cgroups by itself")},
	}
}

func (m *migration) importMemoryLimit(c *cgroupConf) {
	hasLimit := c.constrains("ConstrainRAMSpace") || c.constrains("ConstrainSwapSpace")
	gatherParams := m.slurm.Get("JobAcctGatherParams")
	legacy := m.slurm.Get("MemLimitEnforce")
	isPolled := !isNone(m.slurm.Get("JobAcctGatherType").Value) && (hasItem(gatherParams, "OverMemoryKill") || legacy.Bool())
	switch {
	case hasLimit && m.tracksMemory():
		if !c.constrains("ConstrainSwapSpace") {
			m.noteLost(c.params.Get("ConstrainRAMSpace"), "the limit also covers swap space, so a job that exceeds its memory is killed instead of swapping")
		}
	case isPolled:
		cause := gatherParams.WithValue("OverMemoryKill")
		if legacy.Bool() {
			cause = legacy
		}
		m.noteLost(cause, "a cgroup enforces the memory limit at once, so a short peak between two samples also kills a process")
	default:
		cause := c.cause("ConstrainRAMSpace")
		if hasLimit {
			cause = m.slurm.Get("SelectTypeParameters")
		}
		m.section("policy").setBool("constrain_memory", false)
		m.noteCarried(cause, "Slurm does not enforce the memory limits of jobs, so constrain_memory is false; remove the key to enforce them")
	}
}

func (m *migration) importCoreLimit(c *cgroupConf) {
	switch {
	case c.constrains("ConstrainCores"):
	case hasPlugin(c.taskPlugin, "affinity"):
		m.noteLost(c.cause("ConstrainCores"), "jobs are confined to their cores, not only bound to them; set constrain_cores = false in [policy] to let programs widen their affinity")
	default:
		m.section("policy").setBool("constrain_cores", false)
		m.noteCarried(c.cause("ConstrainCores"), "Slurm does not confine jobs to their cores, so constrain_cores is false; srun still binds tasks unless it gets --cpu-bind=none")
	}
}

// importDeviceLimit writes the keys of [gres] whose defaults differ from Slurm's behavior.
func (m *migration) importDeviceLimit(c *cgroupConf) {
	gresTypes := m.slurm.Get("GresTypes")
	gres := m.section("gres")
	if !c.constrains("ConstrainDevices") {
		gres.setBool("constrain", false)
		if gresTypes.Value != "" {
			m.noteCarried(c.cause("ConstrainDevices"), "Slurm does not confine jobs to their GPUs and other devices, so constrain is false in [gres]; remove the key to confine them")
		}
	}
	if hasItem(gresTypes, "gpu") {
		gres.setBool("one_type", false)
		gres.setBool("untyped_slices", true)
	}
}

// convertProctrackType converts the plugins that, unlike proctrack/cgroup, signal all processes of a
// step and lose track of those that detach.
func convertProctrackType(m *migration, p slurmconf.Param) {
	if pluginName(p.Value) == "cgroup" {
		m.noteUnneeded(p, reasonBuiltIn)
		return
	}
	m.section("policy").setBool("signal_children_processes", true)
	m.noteLost(p, "processes are tracked by cgroup, so daemons that a job starts are killed when the job ends")
}
