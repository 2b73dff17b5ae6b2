package admit

import (
	"slices"

	"muster/api"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/slurm"
)

// shrink reduces a running job to its first nodes and its spares. A running job cannot grow.
func (u *jobUpdate) shrink(c slurm.NodeCount) error {
	var have []job.NodeID
	for _, s := range u.old.Alloc.Workers() {
		if s.HasRank() {
			have = append(have, s.Node)
		}
	}
	switch want := int(max(c.Min, c.Max)); {
	case want > len(have) || len(c.Sizes) > 0:
		return api.Reject(api.ErrState, api.CodeNotSupported)
	case want < len(have):
		u.keepWorkers(have[:want])
	}
	return nil
}

// keepWorkers shrinks a running job to the given workers. The job keeps its spare nodes.
func (u *jobUpdate) keepWorkers(workers []job.NodeID) {
	u.cmd.KeepNodes = workers
	for _, spare := range u.old.Alloc.Spares() {
		u.cmd.KeepNodes = append(u.cmd.KeepNodes, spare.Node)
	}
}

// setNodes sets the required nodes of a pending job, or the nodes that a running job keeps.
func setNodes(u *jobUpdate, p api.Pair) error {
	if u.old.State == job.Pending {
		return nodeListSetter(func(req *job.Request) *[]string { return &req.Placement.Nodes })(u, p)
	}
	names, err := hostlist.Expand(p.Value)
	if err != nil {
		return api.Reject(api.ErrInvalid, api.CodeNodeName).WithCause(err)
	}
	var keep []job.NodeID
	for _, s := range u.old.Alloc.Workers() {
		if s.HasRank() && slices.Contains(names, s.Name) {
			keep = append(keep, s.Node)
		}
	}
	if len(keep) == 0 || len(keep) != len(names) || !slices.Contains(keep, u.old.Alloc.Nodes[max(0, u.old.Alloc.ShareIndex(u.old.Alloc.BatchNode))].Node) {
		return api.Reject(api.ErrInvalid, api.CodeNodeName)
	}
	if len(keep) < len(u.old.Alloc.Workers()) {
		u.keepWorkers(keep)
	}
	return nil
}

// setReservation moves a pending job into a reservation, or out of its reservation if the value is
// empty.
func setReservation(u *jobUpdate, p api.Pair) error {
	if u.old.State != job.Pending {
		isUnknown := u.snap.Reservation(p.Value) == nil || u.r.HidesReservation(u.snap, p.Value)
		if p.Value != "" && isUnknown {
			return api.Reject(api.ErrInvalid, api.CodeReservation)
		}
		return api.Reject(api.ErrState, api.CodeNotPending)
	}
	return setDeclared(u, p)
}

// setLicenses changes a job's licenses. For a running job, operators may set any and the owner may
// only release them all.
func setLicenses(u *jobUpdate, p api.Pair) error {
	if err := setDeclared(u, p); err != nil || u.old.State == job.Pending {
		return err
	}
	if p.Value != "" && !u.callerIsOperator() {
		return api.Reject(api.ErrDenied, api.CodeDenied)
	}
	if err := u.checkLicenses(&u.request); err != nil {
		return err
	}
	l, _ := partition.ParseLicenses(p.Value) // validated by checkLicenses
	if l.Any {
		return api.Reject(api.ErrInvalid, api.CodeLicense).WithHint("a running job cannot have alternative licenses; list exactly the licenses it should hold")
	}
	u.cmd.SetLicenses = true
	u.cmd.Licenses = l.List
	return nil
}
