package doctor

import (
	"fmt"
	"time"

	"muster/api"
)

// judgeClones reports the nodes whose certificate is in use on a second machine.
func judgeClones(r *Report, list *api.NodeList) {
	for i := range list.Nodes {
		n := &list.Nodes[i]
		for _, c := range n.Clones {
			r.add(Error, checkNodes, n.Name, fmt.Sprintf("two machines have the node's certificate: %s is the node, and the clone %s is refused", c.OriginalAddress, c.Address),
				"Stop muster-noded on the clone, or give it a name of its own with muster join --renew and a new token.")
		}
	}
}

// A rollback cannot be repaired, so its finding fades: it is an error, then a warning, and then not reported.
const (
	rollbackErrorFor   = time.Hour
	rollbackWarningFor = 7 * 24 * time.Hour
)

// judgeRollback reports that nodes have seen changes that the controllers have lost.
func judgeRollback(r *Report, list *api.NodeList, leader string) {
	var first *api.NodeRecord
	severity := Warning
	for i := range list.Nodes {
		n := &list.Nodes[i]
		age := list.Now.Sub(n.RollbackAt)
		if n.RollbackAt == 0 || age >= rollbackWarningFor {
			continue
		}
		if age < rollbackErrorFor {
			severity = Error
		}
		if first == nil || n.RollbackAt < first.RollbackAt {
			first = n
		}
	}
	if first == nil {
		return
	}
	problem := fmt.Sprintf("a rollback of the cluster's state was detected at %s: node %s had seen changes that the controllers lack",
		first.RollbackAt.Std().Format(time.DateTime), first.Name)
	r.add(severity, checkQuorum, leader, problem,
		"Job IDs were skipped, and the lost jobs were stopped. Submit them again, and repeat other recent changes. "+
			"Restore a controller with muster restore, never from a copy of its disk. If nobody has done that, distrust the node.")
}
