// Package migrate converts a Slurm configuration into a cluster.toml.
//
// FromSlurm returns the new file together with a Note for every parameter that was not carried
// over, explaining why. The conversion is table-driven: converters lists the slurm.conf parameters
// that have an equivalent, and skipReasons lists those that do not.
//
// The input formats are described in slurm.conf(5), gres.conf(5), topology.conf(5),
// topology.yaml(5), cgroup.conf(5), job_container.conf(5) and slurmdbd.conf(5).
package migrate

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"muster/conf"
)

// Note explains why a Slurm parameter has no exact equivalent in the generated file.
type Note struct {
	File      string
	Line      int
	Parameter string // NAME=VALUE as written
	Reason    string
	Lost      bool // behavior changes; false if the parameter is merely unnecessary
}

// String formats the note as "file:line: parameter: reason".
func (n *Note) String() string {
	return fmt.Sprintf("%s:%d: %s: %s", n.File, n.Line, n.Parameter, n.Reason)
}

// Result is a generated cluster.toml and the notes about its conversion.
type Result struct {
	File  []byte
	Notes []Note // ordered by file and line
}

// migration holds the state of one conversion.
type migration struct {
	dir             string   // directory of slurm.conf
	files           []string // files read so far
	notes           []Note
	top             table             // top-level keys
	sections        map[string]*table // single tables by name, such as timers and policy
	tables          []*table          // entries of arrays of tables, in order
	ctl             controllerParams
	hosts           nodeParams
	defaultTopology string // default topology of partitions; "" for a flat network
	linear          bool   // SelectType=select/linear: jobs get whole nodes
	lln             bool   // CR_LLN: least loaded nodes first
	disableRootJobs bool   // DisableRootJobs

	yamlTopologies map[string]bool // topologies in topology.yaml; false for a flat one

	preempts         bool // preemption is enabled
	preemptMode      string
	preemptModifiers []string // WITHIN, PRIORITY
	preemptsByTier   bool
}

// FromSlurm converts the slurm.conf at path and the files next to it. zone is the cluster's IANA
// time zone, which Slurm's files do not record. If the generated file fails validation, FromSlurm
// returns both the Result and the error.
func FromSlurm(path, zone string) (*Result, error) {
	m := &migration{dir: filepath.Dir(path), sections: map[string]*table{}}
	lines, err := m.readFile(path)
	if err != nil {
		return nil, err
	}
	m.top.setString("time_zone", zone)
	var partitions [][]param
	var settings []param
	for _, line := range lines {
		switch first := &line[0]; {
		case first.is("NodeName"):
			m.hosts.lines = append(m.hosts.lines, line)
		case first.is("PartitionName"):
			partitions = append(partitions, line)
		case first.is("NodeSet"):
			m.hosts.sets = append(m.hosts.sets, line)
		case first.is("DownNodes"):
			m.noteLost(first, "node states are not part of cluster.toml; use scontrol update NodeName=… State=DRAIN Reason=…")
		default:
			settings = append(settings, line...)
		}
	}
	m.importSettings(settings)
	if m.preempts {
		m.section("policy").setString("preempt_mode", m.clusterPreemptMode())
	}
	steps := []func() error{
		m.importControllers,
		m.importNodes,
		m.importTopology,
		func() error { return m.importPartitions(partitions) },
		m.importCompanionFiles,
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(m.notes, func(a, b Note) int {
		return cmp.Or(cmp.Compare(slices.Index(m.files, a.File), slices.Index(m.files, b.File)), cmp.Compare(a.Line, b.Line))
	})
	r := &Result{File: m.render(), Notes: m.notes}
	_, err = conf.Parse("new cluster file", r.File)
	return r, err
}

// noteLost records a parameter whose behavior is not preserved.
func (m *migration) noteLost(p *param, reason string) { m.note(p, reason, true) }

// noteUnneeded records a parameter that needs no equivalent.
func (m *migration) noteUnneeded(p *param, reason string) { m.note(p, reason, false) }

func (m *migration) note(p *param, reason string, lost bool) {
	parameter := p.name
	if p.value != "" {
		parameter += "=" + p.value
	}
	// A parameter of a DEFAULT line is seen once per node or partition; report it only once.
	if n := (Note{File: p.file, Line: p.line, Parameter: parameter, Reason: reason, Lost: lost}); !slices.Contains(m.notes, n) {
		m.notes = append(m.notes, n)
	}
}

// table accumulates the text of one TOML table.
type table struct {
	header string
	body   strings.Builder
}

func (t *table) set(key, literal string)     { fmt.Fprintf(&t.body, "%s = %s\n", key, literal) }
func (t *table) setString(key, value string) { t.set(key, strconv.Quote(value)) }
func (t *table) setInt(key string, n int64)  { t.set(key, strconv.FormatInt(n, 10)) }

func (t *table) setList(key string, values []string) {
	quoted := make([]string, len(values))
	for i, v := range values {
		quoted[i] = strconv.Quote(v)
	}
	t.set(key, "["+strings.Join(quoted, ", ")+"]")
}

// section returns the single table with the given name, creating it if needed.
func (m *migration) section(name string) *table {
	if m.sections[name] == nil {
		m.sections[name] = &table{header: "[" + name + "]"}
	}
	return m.sections[name]
}

// addTable appends an entry to the named array of tables.
func (m *migration) addTable(kind string) *table {
	t := &table{header: "[[" + kind + "]]"}
	m.tables = append(m.tables, t)
	return t
}

// render returns the cluster file: first the arrays of tables, then the single tables.
func (m *migration) render() []byte {
	var b strings.Builder
	b.WriteString("# Generated from a Slurm configuration by muster conf import.\n" + m.top.body.String())
	order := []string{"[[controller]]", "[[node]]", "[[partition]]", "[[switch]]", "[[block]]", "[[topology]]", "[[license]]"}
	slices.SortStableFunc(m.tables, func(a, b *table) int {
		return cmp.Compare(slices.Index(order, a.header), slices.Index(order, b.header))
	})
	for _, t := range m.tables {
		b.WriteString("\n" + t.header + "\n" + t.body.String())
	}
	for _, name := range []string{"timers", "programs", "scratch", "limits", "policy", "gres", "priority"} {
		if t := m.sections[name]; t != nil {
			b.WriteString("\n" + t.header + "\n" + t.body.String())
		}
	}
	return []byte(b.String())
}
