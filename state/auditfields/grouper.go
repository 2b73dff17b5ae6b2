package auditfields

import (
	"strings"

	"muster/accounting"
	"muster/internal/hostlist"
)

// Grouper merges objects that have identical changes into one audit part. Parts keep the order in
// which they were first added.
type Grouper struct {
	kind  accounting.AuditKind
	index map[string]int // index into parts, keyed by the encoded changes
	parts []accounting.AuditPart
	names [][]string // object names of each part
}

// NewGrouper returns an empty Grouper for objects of the given kind.
func NewGrouper(kind accounting.AuditKind) *Grouper {
	return &Grouper{kind: kind, index: map[string]int{}}
}

// Add adds the named object, given its fields before and after the change.
func (g *Grouper) Add(name string, oldFields, newFields []Field) {
	p := accounting.AuditPart{Kind: g.kind}
	Diff(&p, oldFields, newFields)
	var key strings.Builder
	for _, c := range p.Changes {
		key.WriteString(c.Field + "\x00" + c.Before + "\x00" + c.After + "\x00")
	}
	i, ok := g.index[key.String()]
	if !ok {
		i = len(g.parts)
		g.index[key.String()] = i
		g.parts = append(g.parts, p)
		g.names = append(g.names, nil)
	}
	g.names[i] = append(g.names[i], name)
}

// AppendTo adds the groups to an audit record. Groups beyond accounting.MaxAuditParts are merged
// into a final part that names the objects but omits their changes.
func (g *Grouper) AppendTo(out *accounting.Audit) {
	for i := range g.parts {
		if i == accounting.MaxAuditParts-1 && len(g.parts) > accounting.MaxAuditParts {
			var names []string
			for _, more := range g.names[i:] {
				names = append(names, more...)
			}
			rest := accounting.AuditPart{Kind: g.kind, Omitted: uint32(len(names))}
			rest.SetObjects(hostlist.Compress(names), len(names))
			out.Add(rest)
			return
		}
		g.parts[i].SetObjects(hostlist.Compress(g.names[i]), len(g.names[i]))
		out.Add(g.parts[i])
	}
}
