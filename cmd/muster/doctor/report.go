package doctor

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"muster/api"
	v1 "muster/api/v1"
	"muster/internal/english"
	"muster/internal/hostlist"
)

// Severities of a finding.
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
	checkBackups     = "backups"
	checkKeys        = "keys"
	checkPorts       = "ports"
	checkNodes       = "nodes"
	checkTopology    = "topology"
	checkHealth      = "health"
	checkDrift       = "drift"
	checkClocks      = "clocks"
	checkVersions    = "versions"
)

// Report collects the result of muster doctor.
type Report struct {
	v1.DoctorReport
	hosts map[findingKey][]string
}

type findingKey struct{ check, problem string }

// add records a problem of a host. Hosts with the same problem share a finding.
func (r *Report) add(severity, check, host, problem, fix string) {
	if r.hosts == nil {
		r.hosts = map[findingKey][]string{}
	}
	key := findingKey{check, problem}
	if r.hosts[key] == nil {
		r.Findings = append(r.Findings, v1.DoctorFinding{Severity: severity, Check: check, Problem: problem, Fix: fix})
	}
	r.hosts[key] = append(r.hosts[key], host)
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
	for i, f := range r.Findings {
		r.Findings[i].Hosts = cmp.Or(f.Hosts, compressHosts(r.hosts[findingKey{f.Check, f.Problem}]))
	}
	slices.SortStableFunc(r.Findings, func(a, b v1.DoctorFinding) int { return strings.Compare(a.Severity, b.Severity) })
}

// compressHosts returns a hostlist expression. It reorders names.
func compressHosts(names []string) string {
	// Shorter names first, so that n2 precedes n10.
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
	return hostlist.Compress(slices.Compact(names))
}

// hasError reports whether one of the checks has found an error of the host.
func (r *Report) hasError(host string, checks ...string) bool {
	return slices.ContainsFunc(r.Findings, func(f v1.DoctorFinding) bool {
		return f.Severity == Error && slices.Contains(checks, f.Check) && slices.Contains(r.hosts[findingKey{f.Check, f.Problem}], host)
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
	if r.ControllerCount > 0 {
		scope = fmt.Sprintf("%s, and %s and %s of cluster %s", r.Host, english.Count(r.ControllerCount, "controller"), english.Count(r.NodeCount, "node"), r.Cluster)
	}
	fmt.Fprintf(&b, "Checked %s: %s, %s.\n", scope, english.Count(r.Count(Error), "error"), english.Count(r.Count(Warning), "warning"))
	_, err := io.WriteString(w, b.String())
	return err
}
