// Package view formats the output of muster health, muster incidents and muster top.
package view

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/health"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/internal/table"
	"muster/job"
	"muster/slurm/format"
)

// healthPrinter collects lines of text, aligning the tab-separated cells of adjacent lines.
type healthPrinter struct {
	summary *api.HealthSummary
	text    bytes.Buffer
}

func newHealthPrinter(summary *api.HealthSummary) *healthPrinter {
	return &healthPrinter{summary: summary}
}

func (p *healthPrinter) line(format string, args ...any) { fmt.Fprintf(&p.text, format+"\n", args...) }

// row prints one row of a table, with a dash for each empty cell.
func (p *healthPrinter) row(cells ...string) {
	for i := range cells {
		cells[i] = cmp.Or(cells[i], "-")
	}
	p.line("%s", strings.Join(cells, "\t"))
}

func (p *healthPrinter) date(t job.Time) string { return t.Std().Local().Format(timeLayout) }

func (p *healthPrinter) flush(out io.Writer) error {
	w := table.NewWriter(out, 2)
	if _, err := p.text.WriteTo(w); err != nil {
		return err
	}
	return w.Flush()
}

// WriteHealth writes the health of nodes, their conditions and the history as tables. If detailed is
// set, it includes healthy nodes and the evidence for each condition.
func WriteHealth(out io.Writer, list *api.HealthList, detailed bool) error {
	p := newHealthPrinter(&list.Summary)
	p.printCounts(list.Nodes)
	p.printBreaker()
	p.printNodes(list.Nodes, detailed)
	p.printProblems(list.Nodes)
	p.printConditions(list.Nodes)
	p.printRepairs(list.Nodes)
	p.printDrift()
	if detailed {
		p.printEvidence(list.Nodes)
		p.printFacts(list.Nodes)
		p.printTestResults(list.Nodes)
	}
	p.printProbation(list.Nodes)
	p.printHistory(list.History)
	return p.flush(out)
}

// WriteBreaker writes the state of the circuit breaker.
func WriteBreaker(out io.Writer, summary *api.HealthSummary) error {
	p := newHealthPrinter(summary)
	p.printBreaker()
	return p.flush(out)
}

func (p *healthPrinter) printCounts(nodes []api.NodeHealth) {
	counts := map[string]int{}
	for i := range nodes {
		counts[convert.HealthOf(&nodes[i])]++
	}
	var parts []string
	for _, state := range []string{v1.HealthOK, v1.HealthUnmonitored, v1.HealthWithheld, v1.HealthPartial, v1.HealthBlocked} {
		if counts[state] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[state], state))
		}
	}
	p.line("Nodes: %s", strings.Join(parts, ", "))
}

func (p *healthPrinter) printBreaker() {
	b := &p.summary.Breaker
	window := time.Duration(b.WindowSeconds) * time.Second
	switch {
	case p.summary.DryRun:
		p.line("Dry run: conditions are recorded, but no action is carried out")
	case b.WindowSeconds == 0:
		p.line("Circuit breakers: disabled")
	case len(b.Checks) == 0:
		p.line("Circuit breakers: closed (limit for each check: %s in %s)", english.Count(b.Limit, "node"), window)
	}
	for _, c := range b.Checks {
		if c.OpenedAt != 0 {
			p.line("Circuit breaker of %s: open since %s (limit: %s in %s)", c.Check, p.date(c.OpenedAt), english.Count(b.Limit, "node"), window)
		} else {
			p.line("Circuit breaker of %s: closed (%d of at most %s in %s)", c.Check, c.Counted, english.Count(b.Limit, "node"), window)
		}
	}
	if b.Withheld != "" {
		p.line("Evictions and repairs on %s are withheld; to carry them out now, run muster health breaker apply", b.Withheld)
	}
}

func (p *healthPrinter) printNodes(nodes []api.NodeHealth, all bool) {
	first := true
	for i := range nodes {
		n := &nodes[i]
		score := convert.FaultScore(n, p.summary.Now)
		isNotable := convert.HealthOf(n) != v1.HealthOK || len(n.Status.Conditions) > 0 || score >= minNotableScore
		if !all && !isNotable {
			continue
		}
		if first {
			p.line("")
			p.row("NODE", "STATE", "HEALTH", "SCORE")
			first = false
		}
		p.row(n.Name, nodeState(n), convert.HealthOf(n), fmt.Sprintf("%.2f", score))
	}
}

// minNotableScore is the fault score from which a healthy node is listed: that of a single fault
// after one half-life.
const minNotableScore = 0.5

func nodeState(n *api.NodeHealth) string { return format.NodeState(n.Base, n.Flags, false) }

func (p *healthPrinter) printProblems(nodes []api.NodeHealth) {
	first := true
	for i := range nodes {
		problem := nodes[i].Problem
		if convert.IsSilent(&nodes[i]) {
			problem = "it does not respond, so its checks report nothing; run muster doctor"
		}
		if problem == "" {
			continue
		}
		if first {
			p.line("")
			p.row("NODE", "NOT READY")
			first = false
		}
		p.row(nodes[i].Name, problem)
	}
}

func (p *healthPrinter) printConditions(nodes []api.NodeHealth) {
	first := true
	for i := range nodes {
		for _, c := range nodes[i].Status.Conditions {
			if first {
				p.line("")
				p.row("NODE", "DEVICE", "CHECK", "SEVERITY", "ACTION", "OWNER", "FIRST", "LAST", "COUNT", "SUMMARY")
				first = false
			}
			f := &c.Finding
			p.row(nodes[i].Name, f.Device, string(f.Check), f.Severity.String(), describeAction(&c), c.Owner.String(),
				p.date(c.First), p.date(c.Last), fmt.Sprint(c.Count), f.Summary)
		}
	}
}

// printRepairs lists the repairs that are not done, and says what to do about those that have no step left.
func (p *healthPrinter) printRepairs(nodes []api.NodeHealth) {
	first := true
	var exhausted []string
	for i := range nodes {
		for _, r := range nodes[i].Status.Repairs {
			if r.Phase == health.PhaseDone {
				continue
			}
			if first {
				p.line("\nRepairs:")
				p.row("NODE", "DEVICE", "SINCE", "PROGRESS")
				first = false
			}
			p.row(nodes[i].Name, r.Device, p.date(r.Since), r.String())
			if r.Phase == health.PhaseExhausted && r.Device == "" {
				exhausted = append(exhausted, nodes[i].Name)
			}
		}
	}
	if len(exhausted) > 0 {
		p.line("Reboot %s or repair the hardware. If the condition of an event remains after that, run muster health clear %[1]s", hostlist.Compress(exhausted))
	}
}

func describeAction(c *health.Condition) string {
	if c.Withheld != 0 {
		return fmt.Sprintf("%s (withheld: %s)", c.Action, c.Withheld)
	}
	return c.Action.String()
}

func (p *healthPrinter) printEvidence(nodes []api.NodeHealth) {
	first := true
	for i := range nodes {
		for _, c := range nodes[i].Status.Conditions {
			if c.Finding.Evidence == "" {
				continue
			}
			if first {
				p.line("\nEvidence:")
				first = false
			}
			p.row(nodes[i].Name, c.Finding.Device, string(c.Finding.Check), c.Finding.Evidence)
		}
	}
}

func (p *healthPrinter) printHistory(history []health.Transition) {
	if len(history) == 0 {
		return
	}
	p.line("\nHistory:")
	if n := p.summary.OmittedHistory; n > 0 {
		p.line("(%d earlier entries are not shown; raise --limit to see them)", n)
	}
	p.row("TIME", "NODE", "CHANGE", "DESCRIPTION")
	for i := range history {
		t := &history[i]
		p.row(p.date(t.At), t.Node, t.Kind.String(), describeTransition(t))
	}
}

func describeTransition(t *health.Transition) string {
	var parts []string
	if c := t.Condition; c != nil {
		parts = append(parts, c.Finding.String())
		if t.Kind == health.Raised || t.Kind == health.Updated {
			parts = append(parts, "action "+describeAction(c))
		}
	}
	if t.Detail != "" {
		parts = append(parts, t.Detail)
	}
	if t.User != "" {
		parts = append(parts, "by "+t.User)
	}
	if len(t.Jobs) > 0 {
		parts = append(parts, "jobs "+strings.Trim(fmt.Sprint(t.Jobs), "[]"))
	}
	return strings.Join(parts, "; ")
}
