package report

import (
	"strings"
	"testing"

	"muster/api"
	"muster/job"
)

func TestNewReliability(t *testing.T) {
	p, _ := sample()
	fault := api.Reliability{Faults: 2, Open: 1, Recovered: 1, Recovery: 90_500, Faulty: 6 * msPerHour, Interrupted: 3, Observed: 24 * msPerHour, Down: 6 * msPerHour}
	figures := &api.ReliabilityReply{AllNodes: fault, Checks: []api.Reliability{fault}, Nodes: []api.Reliability{fault}}
	figures.Checks[0].Name = "xid"
	figures.Nodes[0].Name = "n1"
	figures.Incidents = api.IncidentTotals{Count: 3, Open: 1, Resumed: 2, Downtime: 5000}
	figures.Causes = []api.IncidentTotals{figures.Incidents}
	figures.Causes[0].Cause = job.CauseHang
	figures.Uptime = api.Uptime{Productive: 975, Elapsed: 1000}
	for format, want := range map[string][]string{
		"csv": {`scope,name,faults,open,jobs_interrupted,mtbf_hours,mttr_seconds,fault_hours,down_hours,available_percent,ettr_percent
cluster,nodes,2,1,3,9.000,90.5,6.000,6.000,75.0000,
cluster,controllers,0,0,0,,,0.000,0.000,,
check,xid,2,1,3,9.000,90.5,6.000,,,
node,n1,2,1,3,9.000,90.5,6.000,6.000,75.0000,
incident,all,3,1,,,2.5,,,,97.50
incident,hang,3,1,,,2.5,,,,
`},
		"json": {`"mtbf_hours": 9.000`, `"mttr_seconds": 2.5`},
		"html": {"MTBF hours", "<tr><td>check xid</td>", "<tr><td>node n1</td>"},
		"text": {"reliability of cluster", " - "},
	} {
		var out strings.Builder
		if err := NewReliability(p, figures).Write(&out, format); err != nil {
			t.Fatal(err)
		}
		for _, part := range want {
			if !strings.Contains(out.String(), part) {
				t.Errorf("%s lacks %q:\n%s", format, part, &out)
			}
		}
	}
}
