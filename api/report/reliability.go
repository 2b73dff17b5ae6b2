package report

import (
	"fmt"
	"strconv"

	"muster/api"
	"muster/job"
)

// Reliability is the name of the report that NewReliability builds.
const Reliability = "reliability"

// NewReliability builds the reliability report for period p. A figure that is undefined, such as
// the mean time between no faults, is an empty cell.
func NewReliability(p Period, figures *api.ReliabilityReply) *Report {
	r := newReport(Reliability, figures.Cluster, p, figures.Now < job.NewTime(p.To))
	r.Columns = []string{"scope", "name", "faults", "open", "jobs_interrupted", "mtbf_hours", "mttr_seconds", "fault_hours", "down_hours", "available_percent", "ettr_percent"}
	r.Labels = 2
	r.Bars = 2
	r.Rows = [][]string{
		reliabilityRow(scopeCluster, "nodes", &figures.AllNodes),
		reliabilityRow(scopeCluster, "controllers", &figures.Controllers),
	}
	for i := range figures.Checks {
		r.Rows = append(r.Rows, reliabilityRow(scopeCheck, figures.Checks[i].Name, &figures.Checks[i]))
	}
	for i := range figures.Nodes {
		r.Rows = append(r.Rows, reliabilityRow(scopeNode, figures.Nodes[i].Name, &figures.Nodes[i]))
	}
	if figures.Incidents.Count > 0 {
		r.Rows = append(r.Rows, incidentRow("all", &figures.Incidents, &figures.Uptime))
	}
	for _, totals := range figures.Causes {
		r.Rows = append(r.Rows, incidentRow(totals.Cause.String(), &totals, &api.Uptime{}))
	}
	return r
}

// Values of the scope column.
const (
	scopeCluster  = "cluster"
	scopeCheck    = "check"
	scopeNode     = "node"
	scopeIncident = "incident"
)

// Milliseconds in the units of the report.
const (
	msPerSecond = 1000
	msPerHour   = 3600 * msPerSecond
)

func reliabilityRow(scope, name string, f *api.Reliability) []string {
	up := float64(f.Observed - f.Down)
	down := quotient("%.3f", float64(f.Down), msPerHour)
	available := quotient("%.4f", 100*up, float64(f.Observed))
	if scope == scopeCheck { // downtime is not recorded by its cause
		down = ""
		available = ""
	}
	return []string{
		scope,
		name,
		strconv.FormatUint(f.Faults, 10),
		strconv.FormatUint(f.Open, 10),
		strconv.FormatUint(f.Interrupted, 10),
		quotient("%.3f", up/msPerHour, float64(f.Faults)),
		quotient("%.1f", float64(f.Recovery)/msPerSecond, float64(f.Recovered)),
		quotient("%.3f", float64(f.Faulty), msPerHour),
		down,
		available,
		"",
	}
}

// incidentRow shows incidents as faults of jobs, which are repaired when the job resumes.
func incidentRow(name string, totals *api.IncidentTotals, uptime *api.Uptime) []string {
	return []string{
		scopeIncident,
		name,
		strconv.FormatUint(totals.Count, 10),
		strconv.FormatUint(totals.Open, 10),
		"",
		"",
		quotient("%.1f", float64(totals.Downtime)/msPerSecond, float64(totals.Resumed)),
		"",
		"",
		"",
		quotient("%.2f", 100*float64(uptime.Productive), float64(uptime.Elapsed)),
	}
}

// quotient formats dividend/divisor, or returns "" if the divisor is 0.
func quotient(format string, dividend, divisor float64) string {
	if divisor == 0 {
		return ""
	}
	return fmt.Sprintf(format, dividend/divisor)
}
