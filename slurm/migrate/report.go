package migrate

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"muster/slurm/slurmconf"
)

// Kind classifies a Note.
type Kind int

// Kinds of notes, from the most to the least important.
const (
	NotEnforced Kind = iota // a restriction that Slurm enforces and Muster does not
	Changed                 // any other change of behavior
	Carried                 // the behavior is kept, but the administrator should know how
	Unneeded                // the parameter needs no equivalent
)

// IsChange reports whether the cluster behaves differently from Slurm.
func (k Kind) IsChange() bool { return k <= Changed }

// heading returns the title of the report's section for the kind.
func (k Kind) heading() string {
	switch k {
	case Carried:
		return "Carried over, with a note:"
	case Unneeded:
		return "Not needed in Muster:"
	}
	return "Behavior changes:"
}

// Note explains how a Slurm parameter or file was converted.
type Note struct {
	Kind      Kind
	File      string
	Line      int    // 0 if the note concerns a default or a whole file
	Parameter string // NAME=VALUE without secrets; empty if the note concerns a whole line or file
	Reason    string
}

// String formats the note as "file:line: parameter: reason".
func (n *Note) String() string {
	text := n.File
	if n.Line > 0 {
		text += fmt.Sprintf(":%d", n.Line)
	}
	if n.Parameter != "" {
		text += ": " + n.Parameter
	}
	if n.Kind == NotEnforced {
		text += ": NOT ENFORCED"
	}
	return text + ": " + n.Reason
}

// WriteReport writes the notes under a heading for each kind, starting with the behavior changes.
// If changesOnly is set, it omits the other notes.
func (r *Result) WriteReport(w io.Writer, changesOnly bool) error {
	var b strings.Builder
	heading := ""
	for _, n := range groupUnneeded(r.Notes) {
		if changesOnly && !n.Kind.IsChange() {
			break
		}
		if n.Kind.heading() != heading {
			if heading != "" {
				b.WriteString("\n")
			}
			heading = n.Kind.heading()
			b.WriteString(heading + "\n")
		}
		b.WriteString("  " + n.String() + "\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// listNameRE matches the names of parameters whose items are classified individually.
var listNameRE = regexp.MustCompile(`(?i)(param|params|parameters|flags|tres|frequency|data|parts)$`)

// groupUnneeded merges the Unneeded notes of a file that have the same reason, so that they do not
// push the behavior changes off the screen. A merged note has no line, and values only for lists.
func groupUnneeded(notes []Note) []Note {
	label := func(n Note) string {
		if name, _, _ := strings.Cut(n.Parameter, "="); !listNameRE.MatchString(name) {
			return name
		}
		return n.Parameter
	}
	var grouped []Note
	for _, n := range notes {
		i := slices.IndexFunc(grouped, func(g Note) bool { return g.Kind == Unneeded && g.File == n.File && g.Reason == n.Reason })
		if n.Kind != Unneeded || i < 0 {
			grouped = append(grouped, n)
			continue
		}
		group := &grouped[i]
		if group.Line > 0 {
			group.Line = 0
			group.Parameter = label(*group)
		}
		if !slices.Contains(strings.Split(group.Parameter, ", "), label(n)) {
			group.Parameter += ", " + label(n)
		}
	}
	return grouped
}

// noteAccess records a restriction that Muster does not enforce.
func (m *migration) noteAccess(p slurmconf.Param, reason string) { m.note(NotEnforced, p, reason) }

// noteLost records a parameter whose behavior is not preserved.
func (m *migration) noteLost(p slurmconf.Param, reason string) { m.note(Changed, p, reason) }

// noteInvalid records a parameter whose value cluster.toml does not allow. problem is the validation
// error, which quotes the value.
func (m *migration) noteInvalid(p slurmconf.Param, problem string) {
	if redact(p) != p.Value {
		problem = "the value is not valid in cluster.toml; a program must be an absolute path"
	}
	m.noteLost(p, "not imported: "+problem)
}

// noteCarried records a remark on a parameter whose behavior is preserved.
func (m *migration) noteCarried(p slurmconf.Param, reason string) { m.note(Carried, p, reason) }

// noteUnneeded records a parameter that needs no equivalent.
func (m *migration) noteUnneeded(p slurmconf.Param, reason string) { m.note(Unneeded, p, reason) }

// note records a note, unless an equal note exists. Items of a list that have the same reason share
// a note.
func (m *migration) note(kind Kind, p slurmconf.Param, reason string) {
	value := redact(p)
	n := Note{Kind: kind, File: p.File, Line: p.Line, Parameter: p.Name, Reason: reason}
	for i, other := range m.notes {
		name, values, hasValue := strings.Cut(other.Parameter, "=")
		other.Parameter = name
		if other != n || !hasValue || !p.IsSet() {
			continue
		}
		if !strings.Contains(","+values+",", ","+value+",") {
			m.notes[i].Parameter += "," + value
		}
		return
	}
	switch {
	case p.Name != "" && !p.IsSet() && value == "":
		n.Parameter += " (not set)"
	case p.Name != "" && !p.IsSet():
		n.Parameter += "=" + value + " (default)"
	case value != "":
		n.Parameter += "=" + value
	}
	if !slices.Contains(m.notes, n) {
		m.notes = append(m.notes, n)
	}
}

// noteWarnings records the input that Slurm ignores, corrects or rejects.
func (m *migration) noteWarnings() {
	for _, w := range m.slurm.Warnings {
		p := w.Param
		if m.slurm.Settings.Get(p.Name).IsSet() && findSetting(p.Name) == nil {
			continue // importSettings has reported the name, and the value may be a secret
		}
		if w.Invalid {
			m.noteLost(p, w.Reason)
		} else {
			m.noteUnneeded(p, w.Reason)
		}
	}
}

// sortedNotes returns the notes by kind, file and line. Notes without a line come last in their file.
func (m *migration) sortedNotes() []Note {
	files := slices.Clone(m.slurm.Files)
	for _, n := range m.notes {
		if !slices.Contains(files, n.File) {
			files = append(files, n.File)
		}
	}
	return slices.SortedStableFunc(slices.Values(m.notes), func(a, b Note) int {
		return cmp.Or(
			cmp.Compare(a.Kind, b.Kind),
			cmp.Compare(slices.Index(files, a.File), slices.Index(files, b.File)),
			cmp.Compare(uint(a.Line-1), uint(b.Line-1)),
		)
	})
}

// hidden replaces a value that may be a secret.
const hidden = "(hidden)"

var (
	// secretNameRE matches the names of parameters and list items whose values may be secrets.
	secretNameRE = regexp.MustCompile(`(?i)pass|pwd|secret|token$|credential|(^|[^c])key|jwks|^authinfo$|^jobcomp(host|params)$|^(clifilter|prep|priority|prioritysitefactor)parameters$`)
	// programNameRE matches the names of parameters that hold a command line.
	programNameRE = regexp.MustCompile(`(?i)(prog|program|script|command|logslurmctld|prolog|epilog)$`)
	// credentialRE matches values that may contain credentials: URLs, and USER:PASSWORD@HOST.
	credentialRE = regexp.MustCompile(`://|:.*@`)
)

// redact returns the value of p without the parts that may be secrets. Reports are often pasted into
// tickets.
func redact(p slurmconf.Param) string {
	if p.Value == "" {
		return ""
	}
	if secretNameRE.MatchString(p.Name) || credentialRE.MatchString(p.Value) {
		return hidden
	}
	if words := strings.Fields(p.Value); len(words) > 1 && programNameRE.MatchString(p.Name) {
		return words[0] + " " + hidden
	}
	items := strings.Split(p.Value, ",")
	for i, item := range items {
		if name, _, hasValue := strings.Cut(item, "="); hasValue && secretNameRE.MatchString(name) {
			items[i] = name + "=" + hidden
		}
	}
	return strings.Join(items, ",")
}
