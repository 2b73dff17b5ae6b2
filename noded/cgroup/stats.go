package cgroup

import (
	"path/filepath"
)

// Stats is the cumulative resource usage of a job. Values that cannot be measured are 0.
type Stats struct {
	UserUS, SystemUS uint64 // CPU time in microseconds
	RSSKB            uint64 // current resident memory, excluding page cache
	OOMKills         uint64 // processes killed for exceeding the memory limit
}

// since returns s with its counters reduced by an earlier reading of the same group.
func (s Stats) since(before Stats) Stats {
	s.UserUS -= min(before.UserUS, s.UserUS)
	s.SystemUS -= min(before.SystemUS, s.SystemUS)
	s.OOMKills -= min(before.OOMKills, s.OOMKills)
	return s
}

// Stats returns the group's current usage.
func (g *Group) Stats() Stats {
	s := g.FinalStats()
	s.RSSKB = g.rssKB()
	return s
}

// rssKB returns the current resident memory of the group's processes.
func (g *Group) rssKB() uint64 {
	var bytes uint64
	if g.unified {
		g.files.readKeyed(filepath.Join(g.v2, "memory.stat"), map[string]*uint64{"anon": &bytes})
	} else if d := g.dirs["memory"]; d != "" {
		g.files.readKeyed(filepath.Join(d, "memory.stat"), map[string]*uint64{"total_rss": &bytes})
	}
	return bytes / 1024
}

// FinalStats is like Stats but omits the current memory usage.
func (g *Group) FinalStats() Stats {
	var s Stats
	if g.v2 != "" {
		g.files.readKeyed(filepath.Join(g.v2, "cpu.stat"), map[string]*uint64{"user_usec": &s.UserUS, "system_usec": &s.SystemUS})
	} else if d := g.dirs["cpuacct"]; d != "" {
		s.UserUS = g.files.readUint(filepath.Join(d, "cpuacct.usage_user")) / 1000
		s.SystemUS = g.files.readUint(filepath.Join(d, "cpuacct.usage_sys")) / 1000
	}
	s.OOMKills = g.OOMKills()
	return s
}

// OOMKills returns only Stats.OOMKills, which is cheap because the kernel need not aggregate
// anything.
func (g *Group) OOMKills() uint64 {
	var kills uint64
	if g.unified {
		g.files.readKeyed(filepath.Join(g.v2, "memory.events"), map[string]*uint64{"oom_kill": &kills})
	} else if d := g.dirs["memory"]; d != "" {
		g.files.readKeyed(filepath.Join(d, "memory.oom_control"), map[string]*uint64{"oom_kill": &kills})
	}
	return kills
}
