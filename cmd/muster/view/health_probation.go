package view

import (
	"strings"

	"muster/api"
)

func (p *healthPrinter) printProbation(nodes []api.NodeHealth) {
	first := true
	for i := range nodes {
		status := &nodes[i].Status
		if !status.OnProbation(p.summary.Now) {
			continue
		}
		if first {
			p.line("\nOn probation:")
			p.row("NODE", "UNTIL", "PENDING_TESTS")
			first = false
		}
		until := ""
		if p.summary.Now < status.ProbationUntil {
			until = p.date(status.ProbationUntil)
		}
		p.row(nodes[i].Name, until, strings.Join(status.PendingTests, ","))
	}
}

func (p *healthPrinter) printTestResults(nodes []api.NodeHealth) {
	first := true
	for i := range nodes {
		for _, r := range nodes[i].Status.TestResults {
			if first {
				p.line("\nLatest tests:")
				p.row("NODE", "TIME", "RESULT")
				first = false
			}
			p.row(nodes[i].Name, p.date(r.At), r.Summary())
		}
	}
}
