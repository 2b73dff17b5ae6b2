// Package auditfields says field by field, in words, what there is to say of jobs, nodes,
// partitions and accounts, for the records of what somebody has changed. It is part of what the
// state's Apply does: a change of a name or of a text is one of the cluster version.
//
// Each list has the same fields in the same order, or none if there is no such object.
package auditfields

import (
	"strings"

	"muster/accounting"
)

// Field is one value of an object, as text.
type Field struct{ Name, Value string }

// Compare notes what differs between two lists of the fields of one object. One of
// them is empty if the object is new or gone.
func Compare(p *accounting.AuditPart, was, now []Field) {
	for i := range max(len(was), len(now)) {
		var before, after Field
		if i < len(was) {
			before = was[i]
		}
		if i < len(now) {
			after = now[i]
		}
		p.Note(max(before.Name, after.Name), before.Value, after.Value)
	}
}

// ClusterFile are the lines of a cluster file that say something: the table and key
// before the equals sign, and what is behind it.
func ClusterFile(text string) []Field {
	var out []Field
	table := ""
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		switch {
		case line == "" || line[0] == '#':
		case line[0] == '[':
			table = strings.Trim(line, "[] ")
		default:
			key, value, _ := strings.Cut(line, "=")
			key = strings.TrimSpace(key)
			value = strings.TrimSpace(value)
			if key == "name" {
				table, _, _ = strings.Cut(table, " ")
				table += " " + strings.Trim(value, `"`)
			}
			out = append(out, Field{table + "." + key, value})
		}
	}
	return out
}
