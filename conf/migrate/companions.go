package migrate

import (
	"errors"
	"strconv"
	"strings"
)

// importCompanionFiles converts the small configuration files next to slurm.conf.
func (m *migration) importCompanionFiles() error {
	return errors.Join(m.importCgroupConf(), m.importJobContainer(), m.importPurgeTimes())
}

func (m *migration) importCgroupConf() error {
	lines, err := m.readOptional("cgroup.conf")
	constrained := "false" // Slurm's default
	for _, line := range lines {
		for i := range line {
			switch p := &line[i]; {
			case p.is("ConstrainDevices"):
				constrained = strconv.FormatBool(isYes(p.value))
			case p.is("SignalChildrenProcesses"):
				asBool("policy", "signal_children_processes")(m, p)
			case (p.is("ConstrainCores") || p.is("ConstrainRAMSpace")) && !isYes(p.value):
				m.noteLost(p, "jobs are always constrained to their cores and memory")
			case strings.HasPrefix(strings.ToLower(p.name), "allowed") || strings.HasPrefix(strings.ToLower(p.name), "max"):
				m.noteLost(p, "jobs are limited to exactly the memory they request")
			default:
				m.noteUnneeded(p, "not configurable in Muster; no setting needed")
			}
		}
	}
	if len(m.hosts.devices) > 0 {
		m.section("gres").set("constrain", constrained)
	}
	return err
}

// importJobContainer converts job_container.conf into the [scratch] table.
func (m *migration) importJobContainer() error {
	lines, err := m.readOptional("job_container.conf")
	for _, line := range lines {
		for i := range line {
			switch p := &line[i]; {
			case p.is("BasePath"):
				m.section("scratch").setString("base", p.value)
			case p.is("Dirs"):
				m.section("scratch").setList("private", splitList(p.value))
			default:
				m.noteLost(p, "not supported; the base directory must already exist on the nodes")
			}
		}
	}
	return err
}

// importPurgeTimes converts the retention periods in slurmdbd.conf.
func (m *migration) importPurgeTimes() error {
	lines, err := m.readOptional("slurmdbd.conf")
	keys := map[string]string{"purgejobafter": "keep_jobs", "purgestepafter": "keep_steps", "purgeeventafter": "keep_events", "purgeusageafter": "keep_usage"}
	for _, line := range lines {
		for i := range line {
			p := &line[i]
			if key := keys[strings.ToLower(p.name)]; key == "" {
				m.noteUnneeded(p, "not needed: accounting is built into the controllers")
			} else if n, ok := parseMonths(p.value); ok {
				m.section("limits").setInt(key, n)
			} else {
				m.noteLost(p, "invalid duration")
			}
		}
	}
	return err
}

// parseMonths parses a purge time such as 12, 12months, 90days or 2000hours into months, rounding
// up.
func parseMonths(s string) (int64, bool) {
	digits := strings.TrimRight(strings.ToLower(s), "abcdefghijklmnopqrstuvwxyz")
	n, err := strconv.ParseInt(digits, 10, 32)
	switch unit := strings.ToLower(s)[len(digits):]; {
	case strings.HasPrefix(unit, "hour"):
		n = (n + 719) / 720
	case strings.HasPrefix(unit, "day"):
		n = (n + 29) / 30
	}
	return n, err == nil
}
