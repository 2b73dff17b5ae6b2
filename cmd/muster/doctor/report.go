package doctor

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"muster/api"
	"muster/internal/english"
	"muster/internal/hostlist"
)

// Severities of a Finding.
const (
	Error   = "error"   // jobs or commands fail, or will soon
	Warning = "warning" // a feature or a safeguard is missing
)

// Names of the checks that package hostcheck does not define.
const (
	checkServices    = "services"
	checkQuorum      = "quorum"
	checkControllers = "controllers"
	checkGateways    = "gateways"
	checkPorts       = "ports"
	checkNodes       = "nodes"
	checkTopology    = "topology"
	checkHealth      = "health"
	checkDrift       = "drift"
	checkClocks      = "clocks"
	checkVersions    = "versions"
)

// Report is the result of muster doctor, and its JSON output.
type Report struct {
	Host    string `json:"host"`              // where the command ran
	Cluster string `json:"cluster,omitempty"` // empty if the cluster was not reached
	// Controllers and Nodes count the hosts that were checked by their daemons.
	Controllers int        `json:"controllers"`
	Nodes       int        `json:"nodes"`
	Findings    []*Finding `json:"findings"`
	Skipped     []string   `json:"skipped,omitempty"` // the checks that do not apply or are not permitted, and why
	index       map[findingKey]*Finding
}

// Finding is a problem that one or more hosts have.
type Finding struct {
	Severity string `json:"severity"`
	Check    string `json:"check"`
	Hosts    string `json:"hosts"` // hostlist expression
	Problem  string `json:"problem"`
	Fix      string `json:"fix"`
	hosts    []string
}

type findingKey struct{ check, problem string }

// add records a problem of a host. Hosts with the same problem share a Finding.
func (r *Report) add(severity, check, host, problem, fix string) {
	key := findingKey{check, problem}
	f := r.index[key]
	if f == nil {
		f = &Finding{Severity: severity, Check: check, Problem: problem, Fix: fix}
		if r.index == nil {
			r.index = map[findingKey]*Finding{}
		}
		r.index[key] = f
		r.Findings = append(r.Findings, f)
	}
	f.hosts = append(f.hosts, host)
}

func (r *Report) addProblems(host string, problems []api.HostProblem) {
	for _, p := range problems {
		severity := Warning
		if p.IsError {
			severity = Error
		}
		r.add(severity, p.Check, host, p.Text, p.Fix)
	}
}

var errOutOfTime = errors.New("time ran out")

// fail records that a check of subject could not run, which is an error: it may hide any problem. The exception is a
// check that the caller may not make.
func (r *Report) fail(check, host, subject string, err error) {
	if apiErr, ok := errors.AsType[*api.Error](err); ok && apiErr.Kind == api.ErrDenied {
		r.skip("%s: %v", subject, err)
		return
	}
	r.add(Error, check, host, fmt.Sprintf("%s could not be checked: %v", subject, err),
		"Correct the other errors, and run muster doctor again. On each host, muster doctor --local needs no cluster.")
}

// skip records that a check does not apply, or that the caller may not make it. The report must hold an error for any
// other reason; see fail.
func (r *Report) skip(format string, args ...any) {
	r.Skipped = append(r.Skipped, fmt.Sprintf(format, args...))
}

// finish fills in the host lists and puts errors first.
func (r *Report) finish() {
	for _, f := range r.Findings {
		f.Hosts = cmp.Or(f.Hosts, compressHosts(f.hosts))
	}
	slices.SortStableFunc(r.Findings, func(a, b *Finding) int { return strings.Compare(a.Severity, b.Severity) })
}

// compressHosts returns a hostlist expression. It reorders names.
func compressHosts(names []string) string {
	// Shorter names first, so that n2 precedes n10.
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
	return hostlist.Compress(slices.Compact(names))
}

// hasError reports whether one of the checks has found an error of the host.
func (r *Report) hasError(host string, checks ...string) bool {
	return slices.ContainsFunc(r.Findings, func(f *Finding) bool {
		return f.Severity == Error && slices.Contains(checks, f.Check) && slices.Contains(f.hosts, host)
	})
}

// Count returns the number of findings with a severity.
func (r *Report) Count(severity string) int {
	n := 0
	for _, f := range r.Findings {
		if f.Severity == severity {
			n++
		}
	}
	return n
}

// maxPrintedPerCheck keeps the text readable if thousands of hosts differ in detail.
const maxPrintedPerCheck = 10

// WriteText prints the report in human-readable form.
func (r *Report) WriteText(w io.Writer) error {
	var b strings.Builder
	printed := map[string]int{}
	omitted := 0
	for _, f := range r.Findings {
		printed[f.Check]++
		if printed[f.Check] > maxPrintedPerCheck {
			omitted++
			continue
		}
		fmt.Fprintf(&b, "%s [%s] %s: %s\n", strings.ToUpper(f.Severity), f.Check, f.Hosts, strings.ReplaceAll(f.Problem, "\n", "\n    "))
		fmt.Fprintf(&b, "  Fix: %s\n\n", f.Fix)
	}
	if omitted > 0 {
		fmt.Fprintf(&b, "Omitted %s; --json lists all.\n", english.Count(omitted, "similar finding"))
	}
	for _, reason := range r.Skipped {
		fmt.Fprintf(&b, "Not checked: %s.\n", reason)
	}
	scope := r.Host
	if r.Controllers > 0 {
		scope = fmt.Sprintf("%s, and %s and %s of cluster %s", r.Host, english.Count(r.Controllers, "controller"), english.Count(r.Nodes, "node"), r.Cluster)
	}
	fmt.Fprintf(&b, "Checked %s: %s, %s.\n", scope, english.Count(r.Count(Error), "error"), english.Count(r.Count(Warning), "warning"))
	_, err := io.WriteString(w, b.String())
	return err
}
