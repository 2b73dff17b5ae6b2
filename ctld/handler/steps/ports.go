package steps

import (
	"slices"

	"muster/api"
	"muster/job"
	"muster/state"
)

// reservePorts chooses a port range for --resv-ports that no step holds on any of the layout's
// nodes. The results mean the same as those of layoutStep.
func (l *stepLayout) reservePorts(snap *state.Snapshot, j *job.Job) (busy string, err error) {
	count := int(l.req.Ports)
	pool := snap.Cluster().Programs.Ports
	var nodes []job.NodeID
	for i := range l.nodes {
		nodes = append(nodes, l.nodes[i].share.Node)
		if l.req.Ports == api.PortsByTasks {
			count = max(count, len(l.nodes[i].ranks)+1)
		}
	}
	switch {
	case pool.Count == 0:
		return "", api.Reject(api.ErrInvalid, api.CodePorts).WithHint("no port range is configured; set ports in the [programs] section of cluster.toml")
	case count < 1 || count > int(pool.Count):
		return "", api.Reject(api.ErrInvalid, api.CodePorts).WithHint("the cluster reserves ports " + pool.String() + "; request fewer with --resv-ports=COUNT")
	}
	held := snap.ReservedPorts(nodes)
	offsets := int(pool.Count) - count + 1
	// Start at a different offset for each step, because a port that was just closed may not be
	// bindable yet.
	from := (int(j.ID) + int(j.Attempt.StepSeq)) % (int(pool.Count) / count) * count
	for i := range offsets {
		l.ports = job.Ports{First: pool.First + uint16((from+i)%offsets), Count: uint16(count)}
		if !slices.ContainsFunc(held, l.ports.Overlaps) {
			return "", nil
		}
	}
	return "ports " + pool.String() + ": held by other steps on its nodes", nil
}

// stepPorts returns the ports in a step's record.
func stepPorts(j *job.Job, id job.StepID) job.Ports {
	if j != nil {
		if at := j.StepIndex(id); at >= 0 {
			return j.Attempt.Steps[at].Ports
		}
	}
	return job.Ports{}
}
