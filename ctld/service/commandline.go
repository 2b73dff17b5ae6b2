package service

import (
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
)

// CommandLine builds the description of a request for the audit log, in the form a user would type
// it. Arguments that contain whitespace or quotes are quoted.
type CommandLine struct{ b strings.Builder }

// Add appends arguments.
func (c *CommandLine) Add(list ...string) *CommandLine {
	for _, s := range list {
		if c.b.Len() > accounting.MaxAuditRequestBytes {
			break // the audit log would truncate the rest
		}
		if c.b.Len() > 0 {
			c.b.WriteByte(' ')
		}
		s = s[:min(len(s), accounting.MaxAuditRequestBytes+1)]
		if s == "" || strings.ContainsAny(s, " \t\n\"'") {
			s = strconv.Quote(s)
		}
		c.b.WriteString(s)
	}
	return c
}

// Pairs appends Name=Value assignments.
func (c *CommandLine) Pairs(list []api.Pair) *CommandLine {
	for _, p := range list {
		c.Add(p.Name + p.Op + "=" + p.Value)
	}
	return c
}

// Option appends name followed by the comma-separated values, unless there are none.
func (c *CommandLine) Option(name string, values ...string) *CommandLine {
	if len(values) > 0 {
		c.Add(name + strings.Join(values, ","))
	}
	return c
}

// Flag appends name if set is true.
func (c *CommandLine) Flag(name string, set bool) *CommandLine {
	if set {
		c.Add(name)
	}
	return c
}

// String returns the command line.
func (c *CommandLine) String() string { return c.b.String() }
