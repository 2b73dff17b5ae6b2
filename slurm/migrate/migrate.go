// Package migrate converts a Slurm configuration into a cluster.toml.
//
// FromSlurm translates the effective configuration that package slurmconf computes. Where Slurm's
// default differs from Muster's, it writes the key that keeps Slurm's behavior. The Result's notes
// list every behavior that changes nevertheless, and never contain a secret.
//
// The conversion is table-driven: settingRules holds the slurm.conf parameters that have an
// equivalent, and skipRules the others. Parameters that depend on each other, such as TaskPlugin
// and those of cgroup.conf, are converted together by an import method.
package migrate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"muster/conf"
	"muster/conf/settings"
	"muster/internal/naming"
	"muster/slurm/slurmconf"
)

// Result is a generated cluster.toml and the notes about its conversion.
type Result struct {
	File  []byte
	Notes []Note // ordered by kind, file and line
}

// migration holds the state of one conversion.
type migration struct {
	slurm    *slurmconf.Config
	notes    []Note
	sections map[string]*table // single tables by name; "" holds the top-level keys
	tables   []*table          // entries of arrays of tables, in order
	hasPyxis bool              // plugstack.conf loads pyxis
}

// FromSlurm converts the slurm.conf at path and the files next to it. zone is the cluster's IANA
// time zone, which Slurm's files do not record. If the generated file fails validation, FromSlurm
// returns both the Result and the error.
func FromSlurm(path, zone string) (*Result, error) {
	config, err := slurmconf.Load(path)
	if err != nil {
		return nil, err
	}
	m := &migration{slurm: config, sections: map[string]*table{}}
	m.section("").setString("defaults", settings.SlurmDefaults.String())
	m.importSettings()
	m.section("").setString("time_zone", zone)
	m.importControllers()
	if err := m.importCluster(); err != nil {
		return nil, err
	}
	m.importPrograms()
	m.importPower()
	if err := m.importCompanionFiles(); err != nil {
		return nil, err
	}
	m.importAccess()
	m.noteBuiltIns()
	m.noteDefaults()
	m.noteWarnings()
	text := m.render()
	file, err := conf.Parse("new cluster file", text)
	if err == nil {
		m.noteDormant(file)
		err = file.CheckNames("new cluster file", naming.Check)
	}
	return &Result{File: text, Notes: m.sortedNotes()}, err
}

// section returns the single table with the given name, creating it if needed.
func (m *migration) section(name string) *table {
	if m.sections[name] == nil {
		m.sections[name] = &table{}
		if name != "" {
			m.sections[name].header = "[" + name + "]"
		}
	}
	return m.sections[name]
}

// addTable appends an entry to the named array of tables.
func (m *migration) addTable(kind string) *table {
	t := &table{header: "[[" + kind + "]]"}
	m.tables = append(m.tables, t)
	return t
}

// tablesOf returns the entries of the named array of tables.
func (m *migration) tablesOf(kind string) []*table {
	return slices.DeleteFunc(slices.Clone(m.tables), func(t *table) bool { return t.header != "[["+kind+"]]" })
}

// trySet sets a key of a single table to a value that comes from p, and reports whether it did. If
// cluster.toml does not allow the value, it records a note instead, so that a single setting cannot
// make the import fail.
func (m *migration) trySet(p slurmconf.Param, section, key, literal string) bool {
	t := m.section(section)
	candidate := &table{header: t.header, keys: slices.Clone(t.keys)}
	candidate.set(key, literal)
	if !m.checkTable(p, candidate) {
		return false
	}
	*t = *candidate
	return true
}

// checkTable reports whether t is valid in a minimal cluster file. If not, it records a note on p.
func (m *migration) checkTable(p slurmconf.Param, t *table) bool {
	problem := validateFragment(t.String() + sampleNode)
	if problem != "" {
		m.noteInvalid(p, problem)
	}
	return problem == ""
}

// render returns the cluster file: the top-level keys, the arrays of tables, and the single tables.
func (m *migration) render() []byte {
	order := []string{"[[controller]]", "[[node]]", "[[nodeset]]", "[[partition]]", "[[switch]]", "[[block]]", "[[topology]]", "[[license]]", "[[rule]]"}
	tables := slices.SortedStableFunc(slices.Values(m.tables), func(a, b *table) int {
		return cmp.Compare(slices.Index(order, a.header), slices.Index(order, b.header))
	})
	for _, name := range slices.Sorted(maps.Keys(m.sections)) {
		if t := m.sections[name]; name != "" && len(t.keys) > 0 {
			tables = append(tables, t)
		}
	}
	var b strings.Builder
	b.WriteString("# Generated from a Slurm configuration by muster migrate conf.\n")
	b.WriteString(m.section("").String())
	for _, t := range tables {
		b.WriteString("\n" + t.String())
	}
	return []byte(b.String())
}
