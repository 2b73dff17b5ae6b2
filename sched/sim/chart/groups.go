package chart

import (
	"cmp"
	"maps"
	"slices"

	"muster/job"
	"muster/sched/sim"
)

// palette returns colors that readers with color blindness can tell apart (Okabe and Ito, 2008).
func palette() []string {
	return []string{"#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#d55e00"}
}

const otherColor = "#aaaaaa"

// groups assigns colors to attempts.
type groups struct {
	label  func(*sim.Span) string
	colors map[string]string // by label
	legend []legendEntry
}

// groupSpans colors attempts by account, by user or by partition, whichever is the first to differ
// between them. The groups with the most node time get colors of their own.
func groupSpans(spans []sim.Span) *groups {
	g := &groups{colors: map[string]string{}}
	var kind string
	nodeTime := map[string]job.Time{}
	for _, by := range []struct {
		kind  string
		label func(*sim.Span) string
	}{
		{"account", func(s *sim.Span) string { return s.Account }},
		{"user", func(s *sim.Span) string { return s.User }},
		{"partition", func(s *sim.Span) string { return s.Partition }},
	} {
		kind = by.kind
		g.label = by.label
		clear(nodeTime)
		for i := range spans {
			s := &spans[i]
			nodeTime[g.label(s)] += (s.End - s.Start) * job.Time(len(s.Nodes))
		}
		if len(nodeTime) > 1 {
			break
		}
	}
	labels := slices.SortedFunc(maps.Keys(nodeTime), func(a, b string) int {
		return cmp.Or(cmp.Compare(nodeTime[b], nodeTime[a]), cmp.Compare(a, b))
	})
	g.legend = []legendEntry{{kind + ":", "none"}}
	colors := palette()
	for i, label := range labels[:min(len(labels), len(colors))] {
		g.colors[label] = colors[i]
		g.legend = append(g.legend, legendEntry{cmp.Or(label, "(none)"), colors[i]})
	}
	if len(labels) > len(colors) {
		g.legend = append(g.legend, legendEntry{"others", otherColor})
	}
	return g
}

func (g *groups) color(s *sim.Span) string { return cmp.Or(g.colors[g.label(s)], otherColor) }
