package migrate

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"muster/slurm/slurmconf"
)

// powerAction returns the PowerAction line with the given name, or nil.
func (m *migration) powerAction(name string) slurmconf.Line {
	for _, line := range m.slurm.PowerActions {
		if line[0].Value == name {
			return line
		}
	}
	return nil
}

func runsOnController(action slurmconf.Line) bool {
	return strings.EqualFold(action.Get("Location").Value, "slurmctld")
}

// powerProgram returns the command line of a power saving parameter, which may name a PowerAction. It
// returns "" unless a controller can run the program.
func (m *migration) powerProgram(name string) string {
	program := m.slurm.Get(name).Value
	if action := m.powerAction(program); action != nil && runsOnController(action) {
		program = action.Get("Program").Value
	}
	if !filepath.IsAbs(program) {
		return ""
	}
	return program
}

// savesPower reports whether the cluster file gets programs to power nodes down and up.
func (m *migration) savesPower() bool {
	return m.powerProgram("SuspendProgram") != "" && m.powerProgram("ResumeProgram") != ""
}

// powerRules returns the rules for the parameters that apply only if savesPower is true.
func powerRules() []rule {
	return []rule{
		{"SuspendTime", convertSuspendTime},
		{"SuspendTimeout", asSeconds("power", "suspend_timeout")},
		{"SuspendRate", asInt("power", "suspend_rate")},
		{"ResumeRate", asInt("power", "resume_rate")},
		{"SuspendExcNodes", asString("power", "suspend_exc_nodes")},
		{"SuspendExcStates", func(m *migration, p slurmconf.Param) {
			m.trySet(p, "power", "suspend_exc_states", listLiteral(p.List()))
		}},
	}
}

// importPower writes the [power] table. It needs the partitions.
func (m *migration) importPower() {
	m.noteUnusedPowerActions()
	if !m.savesPower() {
		m.notePowerSavingOff()
		return
	}
	power := m.section("power")
	power.setString("suspend_program", m.powerProgram("SuspendProgram"))
	power.setString("resume_program", m.powerProgram("ResumeProgram"))
	m.noteLost(m.slurm.Get("ResumeProgram"), "the program must now start nodes that run Muster, and pass each new cloud node its token from $MUSTER_JOIN_TOKENS_FILE (docs/admin/power.md)")
	if program := m.powerProgram("ResumeFailProgram"); program != "" {
		power.setString("resume_fail_program", program)
	} else if p := m.slurm.Get("ResumeFailProgram"); p.Value != "" {
		m.noteLost(p, reasonPowerProgram)
	}
	for _, p := range m.slurm.Settings {
		if convert := findRule(powerRules(), p.Name); convert != nil && p.Value != "" {
			convert(m, p)
		}
	}
	if p := m.slurm.Get("ResumeTimeout"); p.IsSet() {
		asSeconds("power", "resume_timeout")(m, p)
	}
	if hasItem(m.slurm.Get("SlurmctldParameters"), "idle_on_node_suspend") {
		power.setBool("idle_on_node_suspend", true)
	}
	m.importSuspendExcParts()
}

const reasonPowerProgram = "not imported: Muster needs the absolute path of a program that runs on the controllers (docs/admin/power.md)"

// notePowerSavingOff reports the power saving parameters of a cluster that gets no [power] table.
func (m *migration) notePowerSavingOff() {
	const reason = "has no effect without both SuspendProgram and ResumeProgram"
	for _, p := range m.slurm.Settings {
		isProgram := p.Is("SuspendProgram") || p.Is("ResumeProgram")
		switch {
		case isProgram && p.Value != "" && m.powerProgram(p.Name) == "":
			m.noteLost(p, reasonPowerProgram+"; power saving is off until you add [power]")
		case isProgram || p.Is("ResumeFailProgram") || p.Is("SuspendExcParts") || findRule(powerRules(), p.Name) != nil:
			m.noteUnneeded(p, reason)
		}
	}
}

func (m *migration) noteUnusedPowerActions() {
	for _, action := range m.slurm.PowerActions {
		isUsed := slices.ContainsFunc([]string{"SuspendProgram", "ResumeProgram", "ResumeFailProgram", "RebootProgram"}, func(name string) bool {
			return m.slurm.Get(name).Value == action[0].Value
		})
		if !isUsed {
			m.noteLost(action[0], "scontrol cannot select a power action; it uses the programs in [power] and reboot in [programs]")
		}
	}
}

func convertSuspendTime(m *migration, p slurmconf.Param) {
	n, err := strconv.ParseUint(p.Value, 10, 32)
	switch {
	case err == nil:
		m.trySet(p, "power", "suspend_time", secondsLiteral(n))
	case !hasItem(p, "NONE", "INFINITE", "-1"):
		m.noteLost(p, "not imported: invalid number")
	}
}

// importSuspendExcParts converts SuspendExcParts. As in Slurm, unknown partitions are ignored.
func (m *migration) importSuspendExcParts() {
	p := m.slurm.Get("SuspendExcParts")
	var names []string
	for _, name := range p.List() {
		if slices.ContainsFunc(m.tablesOf("partition"), func(t *table) bool { return t.getString("name") == name }) {
			names = append(names, name)
		} else {
			m.noteUnneeded(p.WithValue(name), "there is no such partition")
		}
	}
	if len(names) > 0 {
		m.section("power").setList("suspend_exc_parts", names)
	}
}
