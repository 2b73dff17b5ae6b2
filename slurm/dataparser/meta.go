package dataparser

import (
	"slices"
	"strconv"
	"strings"

	"muster/api"
)

// Version is the last number of a data_parser version: 45 stands for v0.0.45.
type Version int

// The supported versions.
const (
	V42    Version = 42
	V43    Version = 43
	V44    Version = 44
	V45    Version = 45
	Latest         = V45
)

// Versions returns the supported versions, oldest first.
func Versions() []Version { return []Version{V42, V43, V44, V45} }

// String returns the name of the version, such as "v0.0.45".
func (v Version) String() string { return "v0.0." + strconv.Itoa(int(v)) }

// flagsSinceV44 lists the states and flags of jobs, nodes and reservations that older versions lack.
var flagsSinceV44 = []string{
	"BLOCKED", "CONSOLIDATE_SEGMENTS", "EXPEDITED_REQUEUE", "EXPEDITING", "EXTERNAL", "FORCE_START", "REPLACE_DOWN", "SPREAD_SEGMENTS", "TRES_PER_NODE",
}

// knownFlags returns the flags that w's version has. Typed clients reject others.
func (w *Writer) knownFlags(flags []string) []string {
	if w.Version >= V44 {
		return flags
	}
	return slices.DeleteFunc(slices.Clone(flags), func(flag string) bool { return slices.Contains(flagsSinceV44, flag) })
}

// Meta is the trailer of a document.
type Meta struct {
	PluginType string // the slurmrestd plugin, such as "openapi/slurmctld"; empty for a command
	PluginName string
	Source     string // address of the HTTP client; empty for a command
	User       string
	Group      string
	Command    []string
	Cluster    string
	Errors     []Error
	Warnings   []Warning
}

// Error is an element of a document's list of errors.
type Error struct {
	Description string // the operation that failed, and the remedy
	Number      int    // Slurm's error number
	Text        string // Slurm's message for Number
	Source      string // the field, parameter or RPC that caused the error
}

// Warning is an element of a document's list of warnings.
type Warning struct {
	Description string
	Source      string
}

// WriteMeta writes the trailer of every document: the metadata about the client and the cluster, and
// the lists of errors and warnings.
func WriteMeta(w *Writer, m *Meta) {
	major, rest, _ := strings.Cut(api.SlurmVersion, ".")
	minor, micro, _ := strings.Cut(rest, ".")
	w.Map("meta", func() {
		w.Map("plugin", func() {
			w.String("type", m.PluginType)
			w.String("name", m.PluginName)
			w.String("data_parser", "data_parser/"+w.Version.String())
			w.String("accounting_storage", "accounting_storage/slurmdbd")
		})
		w.Map("client", func() {
			w.String("source", m.Source)
			w.String("user", m.User)
			w.String("group", m.Group)
		})
		w.Strings("command", m.Command)
		w.Map("slurm", func() {
			w.Map("version", func() {
				w.String("major", major)
				w.String("micro", micro)
				w.String("minor", minor)
			})
			w.String("release", api.SlurmVersion)
			w.String("cluster", m.Cluster)
		})
	})
	w.List("errors", func() {
		for _, e := range m.Errors {
			w.Map("", func() {
				w.String("description", e.Description)
				w.Int("error_number", int64(e.Number))
				w.String("error", e.Text)
				w.String("source", e.Source)
			})
		}
	})
	w.List("warnings", func() {
		for _, warning := range m.Warnings {
			w.Map("", func() {
				w.String("description", warning.Description)
				w.String("source", warning.Source)
			})
		}
	})
}
