package admit

import (
	"slices"

	"muster/api"
	"muster/api/slurm"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
)

// shrink has a running job keep its first nodes. It gets no more than it has.
func (u *jobUpdate) shrink(c slurm.NodeCount) error {
	var have []job.NodeID
	for _, s := range u.job.Alloc.Nodes {
		if !s.Leaving {
			have = append(have, s.Node)
		}
	}
	switch want := int(max(c.Min, c.Max)); {
	case want > len(have) || len(c.Sizes) > 0:
		return &api.Error{Kind: api.ErrState, Text: slurm.TextNotSupported}
	case want < len(have):
		u.cmd.Keep = have[:want]
		u.cmd.Split = true
	}
	return nil
}

// setNodes names the nodes that a waiting job wants, or those that a running one keeps.
func setNodes(u *jobUpdate, p api.Pair) error {
	if u.job.State == job.Pending {
		return nodeList(func(q *job.Request) *[]string { return &q.Place.Nodes })(u, p)
	}
	names, err := hostlist.Expand(p.Value)
	if err != nil {
		return api.InvalidFor(slurm.TextNodeName, err)
	}
	var keep []job.NodeID
	for _, s := range u.job.Alloc.Nodes {
		if !s.Leaving && slices.Contains(names, s.Name) {
			keep = append(keep, s.Node)
		}
	}
	if len(keep) == 0 || len(keep) != len(names) || !slices.Contains(keep, u.job.Alloc.Nodes[max(0, u.job.Alloc.OnNode(u.job.Alloc.BatchNode))].Node) {
		return api.Invalid(slurm.TextNodeName)
	}
	if len(keep) < len(u.job.Alloc.Nodes) {
		u.cmd.Keep = keep
		u.cmd.Split = true
	}
	return nil
}

// setReservation moves a waiting job into a reservation, or out of any.
func setReservation(u *jobUpdate, p api.Pair) error {
	if u.job.State != job.Pending {
		if p.Value != "" && u.snap.Reservation(p.Value) == nil {
			return api.Invalid(slurm.TextReservation)
		}
		return &api.Error{Kind: api.ErrState, Text: slurm.TextNotPending}
	}
	return text(func(q *job.Request) *string { return &q.Reservation })(u, p)
}

// setLicenses: operators may give a running job others, and its user may give all of them back.
func setLicenses(u *jobUpdate, p api.Pair) error {
	if err := text(func(q *job.Request) *string { return &q.Licenses })(u, p); err != nil || u.job.State == job.Pending {
		return err
	}
	if p.Value != "" && !u.byOperator() {
		return api.Denied(slurm.TextDenied)
	}
	if err := u.checkLicenses(&u.request); err != nil {
		return err
	}
	l, _ := partition.ParseLicenses(p.Value) // was checked
	if l.Any {
		return &api.Error{Kind: api.ErrInvalid, Text: slurm.TextLicense, Hint: "a running job has no alternatives: name those that it is to have"}
	}
	u.cmd.Relicense = true
	u.cmd.Licenses = l.List
	return nil
}
