package steps

import (
	"slices"

	"muster/api"
	"muster/job"
	"muster/state"
)

// textPorts is Slurm's refusal of --resv-ports.
const textPorts = "Requires more ports than can be reserved"

// reservePorts chooses the ports of --resv-ports: a range that no step holds on any node of the plan.
// busy and the error are as those of layOut.
func (p *stepPlan) reservePorts(snap *state.Snapshot, j *job.Job) (busy string, err error) {
	count := int(p.req.Ports)
	pool := snap.Cluster().Programs.Ports
	var nodes []job.NodeID
	for i := range p.nodes {
		nodes = append(nodes, p.nodes[i].share.Node)
		if p.req.Ports == api.PortsByTasks {
			count = max(count, len(p.nodes[i].ranks)+1)
		}
	}
	switch {
	case pool.Count == 0:
		return "", &api.Error{Kind: api.ErrInvalid, Text: textPorts, Hint: "the cluster file sets none aside: ports in [programs]"}
	case count < 1 || count > int(pool.Count):
		return "", &api.Error{Kind: api.ErrInvalid, Text: textPorts, Hint: "the cluster has " + pool.String() + "; ask for fewer with --resv-ports=COUNT"}
	}
	held := snap.PortsOn(nodes)
	places := int(pool.Count) - count + 1
	// Each step looks from another place on: a port that was just closed may not be bound again at once.
	from := (int(j.ID) + int(j.StepSeq)) % (int(pool.Count) / count) * count
	for i := range places {
		p.ports = job.Ports{First: pool.First + uint16((from+i)%places), Count: uint16(count)}
		if !slices.ContainsFunc(held, p.ports.Overlaps) {
			return "", nil
		}
	}
	return "ports " + pool.String() + ": held by other steps on its nodes", nil
}

// portsOf are the ports that the record of a step has.
func portsOf(j *job.Job, id job.StepID) job.Ports {
	if j != nil {
		if at := slices.IndexFunc(j.Steps, func(s job.Step) bool { return s.ID == id }); at >= 0 {
			return j.Steps[at].Ports
		}
	}
	return job.Ports{}
}
