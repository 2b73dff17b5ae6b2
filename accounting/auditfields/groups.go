package auditfields

import (
	"strings"

	"muster/accounting"
	"muster/internal/hostlist"
)

// Groups joins objects in which the same has changed, in the order in which they come.
type Groups struct {
	kind  accounting.AuditKind
	at    map[string]int // by the changes
	parts []accounting.AuditPart
	names [][]string
}

// NewGroups makes groups for objects of one kind.
func NewGroups(kind accounting.AuditKind) *Groups {
	return &Groups{kind: kind, at: map[string]int{}}
}

// Add adds an object by what is said of it before and after.
func (g *Groups) Add(name string, was, now []Field) {
	p := accounting.AuditPart{Kind: g.kind}
	Compare(&p, was, now)
	var key strings.Builder
	for _, c := range p.Changes {
		key.WriteString(c.Field + "\x00" + c.Before + "\x00" + c.After + "\x00")
	}
	at, ok := g.at[key.String()]
	if !ok {
		at = len(g.parts)
		g.at[key.String()] = at
		g.parts = append(g.parts, p)
		g.names = append(g.names, nil)
	}
	g.names[at] = append(g.names[at], name)
}

// Put adds the groups to a record. Beyond the bound the rest are one part, with the
// names and without what changed in each.
func (g *Groups) Put(out *accounting.Audit) {
	for i := range g.parts {
		if i == accounting.MaxAuditParts-1 && len(g.parts) > accounting.MaxAuditParts {
			var names []string
			for _, more := range g.names[i:] {
				names = append(names, more...)
			}
			rest := accounting.AuditPart{Kind: g.kind, Left: uint32(len(names))}
			rest.SetObjects(hostlist.Compress(names), len(names))
			out.Add(rest)
			return
		}
		g.parts[i].SetObjects(hostlist.Compress(g.names[i]), len(g.names[i]))
		out.Add(g.parts[i])
	}
}
