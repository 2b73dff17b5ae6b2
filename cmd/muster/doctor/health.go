package doctor

import (
	"fmt"

	"muster/api"
	v1 "muster/api/v1"
	"muster/health"
)

// judgeHealth reports the hardware that is out of service or unmonitored, and the nodes that differ from like nodes.
func judgeHealth(r *Report, list *api.HealthList) {
	for i := range list.Nodes {
		n := &list.Nodes[i]
		for _, c := range n.Status.Conditions {
			switch {
			case c.Finding.Check == health.CheckUnmonitored:
				r.add(Warning, checkHealth, n.Name, c.Finding.String(),
					"Install the vendor's tool, or set gpu_monitor. If the tool works, report the problem with muster doctor --bundle FILE --node NAME.")
			case c.Finding.Check == health.CheckOpenLogins:
				r.add(Warning, checkHealth, n.Name, c.Finding.String(), "Correct that. Until then, a login can take the memory of a GPU that a job holds.")
			case c.Blocks():
				severity := Warning
				if c.Finding.Severity == health.SeverityBroken {
					severity = Error
				}
				problem := c.Finding.String()
				if c.Finding.Check == health.CheckGPUMonitor && c.Finding.Evidence != "" { // the summary may end before the cause
					problem = "GPU monitor failed: " + c.Finding.Evidence
				}
				r.add(severity, checkHealth, n.Name, problem, "Run muster health with the node's name for the evidence and the state of its repair.")
			}
		}
	}
	for _, d := range list.Summary.Drift {
		r.Findings = append(r.Findings, v1.DoctorFinding{
			Severity: Warning, Check: checkDrift, Hosts: d.Nodes,
			Problem: fmt.Sprintf("%s is %s, but %s on %d of the like nodes %s", d.Fact, d.Value, d.Usual, d.UsualCount, d.Peers),
			Fix:     "Update or repair the nodes that differ. To keep jobs off other versions, add a [[health.require]] table.",
		})
	}
}
