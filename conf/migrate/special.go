package migrate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Parameters of which the value has another form or several parts.

func takeNodeTimeout(m *migration, p *pair) {
	if p.value == "0" {
		m.lose(p, "nodes that fell silent are given up after node_timeout in [timers]; a partition with fence = \"proof\" waits for them")
		return
	}
	seconds("timers", "node_timeout")(m, p)
}

// takeSampling reads N or task=N,energy=….
func takeSampling(m *migration, p *pair) {
	for _, w := range splitWords(p.value) {
		kind, n, named := strings.Cut(w, "=")
		if one := (pair{p.place, p.name, n}); named && strings.EqualFold(kind, "task") {
			seconds("timers", "sampling")(m, &one)
		} else if !named {
			seconds("timers", "sampling")(m, p)
		} else if n != "0" {
			m.lose(&pair{p.place, p.name, w}, "only tasks are measured")
		}
	}
}

func takeMPI(m *migration, p *pair) {
	kind, _, _ := strings.Cut(strings.ToLower(p.value), "_")
	switch kind {
	case "none", "openmpi":
	case "pmi2", "pmix":
		m.part("programs").text("mpi", kind)
	default:
		m.lose(p, "there are pmi2 and pmix")
	}
}

func takePorts(m *migration, p *pair) {
	for _, word := range splitWords(strings.ToLower(p.value)) {
		if ports, ok := strings.CutPrefix(word, "ports="); ok {
			m.part("programs").text("ports", ports)
		} else {
			m.lose(p, "only ports= is taken over")
		}
	}
}

func takeEnforce(m *migration, p *pair) {
	given := splitWords(strings.ToLower(p.value))
	if slices.Contains(given, "all") {
		given = []string{"associations", "limits", "qos", "safe", "wckeys"}
	}
	if len(given) == 0 || given[0] == "0" || given[0] == "none" {
		return
	}
	out := []string{"associations"} // which all others bring along
	for _, w := range given {
		switch w {
		case "associations", "1":
		case "limits", "qos", "safe", "wckeys":
			out = append(out, w)
		default:
			m.lose(&pair{p.place, p.name, w}, "jobs and steps are always recorded")
		}
	}
	m.part("policy").list("enforce", out)
}

func takePrivate(m *migration, p *pair) {
	var out []string
	for _, w := range splitWords(strings.ToLower(p.value)) {
		if slices.Contains([]string{"accounts", "jobs", "nodes", "partitions", "reservations", "usage", "users"}, w) {
			out = append(out, w)
		} else if w != "none" {
			m.lose(&pair{p.place, p.name, w}, "can't be hidden")
		}
	}
	if len(out) > 0 {
		m.part("policy").list("private_data", out)
	}
}

func takeLicenses(m *migration, p *pair) {
	for _, w := range splitWords(p.value) {
		name, count, counted := strings.Cut(w, ":")
		if strings.ContainsAny(name, "@(") {
			m.lose(&pair{p.place, p.name, w}, "licences are those of this cluster")
			continue
		}
		if !counted {
			count = "1"
		}
		t := m.add("license")
		t.text("name", name)
		t.set("total", count)
	}
}

// takePropagated turns the limits that are carried to jobs into those that are not.
func takePropagated(m *migration, p *pair) {
	carried := splitWords(strings.ToUpper(p.value))
	var not []string
	switch {
	case slices.Contains(carried, "ALL"):
		return
	case slices.Contains(carried, "NONE"):
		not = []string{"ALL"}
	default:
		for _, name := range []string{"AS", "CORE", "CPU", "DATA", "FSIZE", "MEMLOCK", "NOFILE", "NPROC", "RSS", "STACK"} {
			if !slices.Contains(carried, name) {
				not = append(not, name)
			}
		}
	}
	m.part("policy").list("propagate_except", not)
}

func takePreemptType(m *migration, p *pair) {
	kind := strings.TrimPrefix(strings.ToLower(p.value), "preempt/")
	m.preempts = kind != "none"
	m.preemptsByTier = kind == "partition_prio"
	m.part("policy").text("preempt", kind)
}

// preemptWord is the word of a mode that says what becomes of the job, and those beside it that say
// which jobs it is about.
func (m *migration) preemptWord(p *pair) (mode string, which []string) {
	for _, w := range splitWords(strings.ToUpper(p.value)) {
		switch w {
		case "GANG":
			m.lose(&pair{p.place, p.name, w}, "jobs do not take turns on the same cores")
		case "WITHIN", "PRIORITY":
			which = append(which, w)
		default:
			mode = w
		}
	}
	return mode, which
}

func takePreemptMode(m *migration, p *pair) { m.preemptMode, m.preemptWhich = m.preemptWord(p) }

// preemptRule is the mode of the cluster. WITHIN means nothing where tiers decide.
func (m *migration) preemptRule() string {
	words := []string{cmp.Or(m.preemptMode, "OFF")}
	for _, w := range m.preemptWhich {
		if w != "WITHIN" || !m.preemptsByTier {
			words = append(words, w)
		}
	}
	return strings.Join(words, ",")
}

// takeSelect reads what is given to jobs: cores or threads, with memory or without.
func takeSelect(m *migration, p *pair) {
	for _, w := range splitWords(strings.ToUpper(p.value)) {
		unit, memory := strings.CutSuffix(strings.TrimPrefix(w, "CR_"), "_MEMORY")
		switch unit {
		case "CORE", "CPU", "SOCKET":
			m.part("policy").set("track_memory", fmt.Sprint(memory))
			if unit == "CPU" {
				m.part("policy").set("allocate_cores", "false")
			}
			if unit == "SOCKET" {
				m.lose(&pair{p.place, p.name, w}, "jobs get cores, not sockets")
			}
		case "LLN":
			m.lln = true
		case "MEMORY":
		default:
			m.lose(&pair{p.place, p.name, w}, "has no counterpart")
		}
	}
}

func takeSlurmdParameters(m *migration, p *pair) {
	for _, w := range splitWords(p.value) {
		if strings.EqualFold(w, "config_overrides") {
			m.part("policy").set("config_overrides", "true")
			continue
		}
		m.lose(&pair{p.place, p.name, w}, "has no counterpart")
	}
}

func takeTopology(m *migration, p *pair) {
	switch strings.TrimPrefix(strings.ToLower(p.value), "topology/") {
	case "tree", "block":
		m.topo = "default"
	case "none", "default", "flat":
	default:
		m.lose(p, "there are switches and blocks")
	}
}

func takePriorityFlags(m *migration, p *pair) {
	for _, w := range splitWords(strings.ToUpper(p.value)) {
		switch w {
		case "FAIR_TREE":
		case "NO_FAIR_TREE":
			m.part("priority").text("fair_share_rule", "classic")
		case "MAX_TRES", "MAX_TRES_GRES":
			m.part("priority").text("billing", w)
		default:
			m.lose(&pair{p.place, p.name, w}, "has no counterpart")
		}
	}
}

// takePrologFlags: Alloc and Contain hold always, since prologs run before a job's first
// process on all of its nodes, and muster adopt puts logins into jobs.
func takePrologFlags(m *migration, p *pair) {
	for _, w := range splitWords(strings.ToLower(p.value)) {
		if w != "alloc" && w != "contain" {
			m.lose(&pair{p.place, p.name, w}, "has no counterpart")
		}
	}
}

func takeReturn(m *migration, p *pair) {
	if p.value == "0" {
		m.lose(p, "a node that was down returns when it registers; one that was drained stays so")
	}
}

// takeEnforceLimits: yes is an older word for ANY.
func takeEnforceLimits(m *migration, p *pair) {
	word := strings.ToUpper(p.value)
	switch {
	case isYes(p.value):
		word = "ANY"
	case word != "ANY" && word != "ALL":
		word = "NO"
	}
	m.part("policy").text("enforce_part_limits", word)
}
