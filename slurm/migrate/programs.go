package migrate

import (
	"path/filepath"
	"slices"
	"strings"

	"muster/slurm/slurmconf"
)

// importPrograms converts the prologs, epilogs and RebootProgram.
func (m *migration) importPrograms() {
	hasProlog := m.importProgramList("Prolog", "prolog")
	hasEpilog := m.importProgramList("Epilog", "epilog")
	hasControllerProlog := m.importProgramList("PrologSlurmctld", "prolog_slurmctld")
	hasControllerEpilog := m.importProgramList("EpilogSlurmctld", "epilog_slurmctld")
	var timeouts []slurmconf.Param
	if hasProlog || hasControllerProlog {
		timeouts = append(timeouts, m.timeoutOf("PrologTimeout"))
	}
	if hasEpilog || hasControllerEpilog || m.slurm.Get("TaskEpilog").Value != "" {
		timeouts = append(timeouts, m.timeoutOf("EpilogTimeout"))
	}
	m.importPrologTimeout(timeouts)

	runsAtAllocation := hasItem(m.slurm.Get("PrologFlags"), "Alloc", "Contain", "DeferBatch", "NoHold", "ForceRequeueOnFail", "RunInJob", "X11")
	if hasProlog && !runsAtAllocation {
		m.noteLost(m.slurm.All("Prolog")[0], "the prolog runs on every node of a job when the job starts, as with PrologFlags=Alloc, not before the node's first step")
	}
	m.importRebootProgram()
}

// importProgramList converts a parameter that names another program on each line, and reports whether
// there is any.
func (m *migration) importProgramList(name, key string) bool {
	var programs []string
	for _, p := range m.slurm.All(name) {
		if p.Value == "" {
			continue
		}
		extended := append(slices.Clone(programs), m.programPath(p))
		if m.trySet(p, "programs", key, listLiteral(extended)) {
			programs = extended
		}
	}
	return len(programs) > 0
}

// asProgram converts the path of a single program into a key of [programs].
func asProgram(key string) converter {
	return func(m *migration, p slurmconf.Param) { m.trySet(p, "programs", key, stringLiteral(m.programPath(p))) }
}

// programPath returns the absolute path of a program. Slurm resolves a relative path against the
// directory of slurm.conf, to which configless nodes download the program.
func (m *migration) programPath(p slurmconf.Param) string {
	if filepath.IsAbs(p.Value) {
		return p.Value
	}
	path, err := filepath.Abs(m.slurm.Resolve(p.Value))
	if err != nil {
		return p.Value // validation rejects it
	}
	m.noteLost(p, "imported as an absolute path next to slurm.conf; Muster does not distribute programs, so install it there on every host, or edit [programs]")
	return path
}

// timeoutOf returns PrologTimeout or EpilogTimeout if it is set, and otherwise PrologEpilogTimeout.
func (m *migration) timeoutOf(name string) slurmconf.Param {
	if p := m.slurm.Get(name); p.IsSet() {
		return p
	}
	return m.slurm.Get("PrologEpilogTimeout")
}

// importPrologTimeout writes the longest of the timeouts that apply to a configured program.
func (m *migration) importPrologTimeout(timeouts []slurmconf.Param) {
	if len(timeouts) == 0 {
		if p := m.slurm.Get("PrologEpilogTimeout"); p.IsSet() {
			timeouts = append(timeouts, p)
		}
	}
	seconds := func(p slurmconf.Param) uint64 {
		const noValue = 65534 // scontrol show config prints this for the default
		if n, _ := p.Uint(); n > 0 && n < noValue {
			return n
		}
		return slurmconf.Infinite
	}
	var longest uint64
	for _, p := range timeouts {
		longest = max(longest, seconds(p))
	}
	for _, p := range timeouts {
		switch {
		case seconds(p) < longest:
			m.noteLost(p, "prologs and epilogs share prolog_epilog_timeout in [programs], which is set to the longer timeout")
		case longest == slurmconf.Infinite:
			m.section("programs").setString("prolog_epilog_timeout", forever)
			m.noteCarried(p, "Slurm waits for prologs and epilogs indefinitely, so prolog_epilog_timeout is a year; lower it to drain nodes on which they hang")
		default:
			m.section("programs").set("prolog_epilog_timeout", secondsLiteral(longest))
		}
	}
}

// importRebootProgram converts RebootProgram, which Muster can only run on the node itself.
func (m *migration) importRebootProgram() {
	p := m.slurm.Get("RebootProgram")
	timeout := m.slurm.Get("ResumeTimeout")
	if seconds, _ := timeout.Uint(); timeout.IsSet() && seconds > 0 {
		asSeconds("timers", "reboot_timeout")(m, timeout)
	}
	if p.Value == "" {
		return
	}
	program := p.Value
	onController := hasItem(m.slurm.Get("SlurmctldParameters"), "reboot_from_controller")
	action := m.powerAction(p.Value)
	if action != nil {
		program = action.Get("Program").Value
		onController = runsOnController(action)
	}
	if onController {
		m.noteLost(p, "not imported, because Muster cannot run it on a controller; nodes cannot be rebooted until you set reboot in [programs] to a program for the nodes")
		return
	}
	if !m.trySet(p, "programs", "reboot", stringLiteral(program)) {
		return
	}
	m.noteLost(p, "Muster also reboots idle nodes to repair hardware faults; to prevent that, set steps = \"reset\" in [health.repair]")
	if action != nil {
		m.noteLost(p, "the program does not get the node's name as an argument; use $SLURM_NODE_NAME")
	}
	if !timeout.IsSet() {
		asSeconds("timers", "reboot_timeout")(m, timeout)
		m.noteCarried(timeout, "a node that takes longer to reboot is set DOWN; raise reboot_timeout in [timers] if needed")
	}
}

// convertJobCompType converts JobCompType and JobCompLoc. Muster's records are JSON lines, so they must
// reach neither Slurm's file nor a script that was written for Slurm.
func convertJobCompType(m *migration, p slurmconf.Param) {
	location := m.slurm.Get("JobCompLoc").Value
	switch {
	case isNone(p.Value):
		m.noteUnneeded(p, reasonOff)
	case pluginName(p.Value) == "filetxt" && filepath.IsAbs(location):
		m.section("policy").setString("completion_file", strings.TrimSuffix(location, ".jsonl")+".jsonl")
		m.noteLost(p, "finished jobs are written as JSON lines, to JobCompLoc with the suffix .jsonl; adapt the programs that read the file (docs/admin/reports.md)")
	default:
		m.noteLost(p, "finished jobs are not sent to JobCompLoc; set completion_program in [policy] to a program that reads them as JSON lines (docs/admin/reports.md)")
	}
}
