package view

import (
	"cmp"
	"fmt"
	"slices"

	"muster/api"
	"muster/health"
	"muster/internal/hostlist"
)

func (p *healthPrinter) printDrift() {
	for i, d := range p.summary.Drift {
		if i == 0 {
			p.line("\nDrift among like nodes:")
			p.row("NODES", "FACT", "VALUE", "USUAL", "AMONG")
		}
		p.row(d.Nodes, string(d.Fact), d.Value, fmt.Sprintf("%s (on %d)", d.Usual, d.UsualCount), d.Peers)
	}
}

// printFacts prints one row for each value of each fact that is known.
func (p *healthPrinter) printFacts(nodes []api.NodeHealth) {
	type row struct {
		name  health.FactName
		value string
	}
	var rows []row
	holders := map[row][]string{}
	for i := range nodes {
		for _, f := range nodes[i].Facts {
			r := row{f.Name, f.Value()}
			if len(f.Values) > 0 && holders[r] == nil {
				rows = append(rows, r)
			}
			holders[r] = append(holders[r], nodes[i].Name)
		}
	}
	slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(a.name, b.name) })
	for i, r := range rows {
		if i == 0 {
			p.line("\nVersions and hardware:")
			p.row("NODES", "FACT", "VALUE")
		}
		p.row(hostlist.Compress(holders[r]), string(r.name), r.value)
	}
}
