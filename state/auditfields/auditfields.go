// Package auditfields renders jobs, nodes, partitions, reservations and registry records as lists
// of named text fields, so that the audit log can record which fields a command changed.
//
// Each function returns the same fields in the same order for every object of its type, and nil
// for a nil object.
//
// The output is stored in the replicated state, so changing a field name or the format of a value
// requires a new cluster version.
package auditfields

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"muster/accounting"
)

// Field is a named attribute of an object, formatted as text.
type Field struct{ Name, Value string }

// Diff records in p the differences between two field lists of the same object. oldFields is empty
// if the object was created, and newFields is empty if it was deleted.
func Diff(p *accounting.AuditPart, oldFields, newFields []Field) {
	for i := range max(len(oldFields), len(newFields)) {
		var before, after Field
		if i < len(oldFields) {
			before = oldFields[i]
		}
		if i < len(newFields) {
			after = newFields[i]
		}
		p.AddChange(max(before.Name, after.Name), before.Value, after.Value)
	}
}

// Config returns one field per setting in the text of a cluster.toml, skipping blank lines and
// comments. Each is named "table.key" and holds the text after the equals sign, unless that
// contains a webhook's URL.
func Config(text string) []Field {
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
			if strings.Contains(line, "webhook") && strings.Contains(value, "://") {
				value = hideSecret(value)
			}
			out = append(out, Field{table + "." + key, value})
		}
	}
	return out
}

// hideSecret returns a placeholder that changes when the secret does.
func hideSecret(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return fmt.Sprintf("(hidden, %x)", sum[:2])
}
