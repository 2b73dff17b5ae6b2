package state

import (
	"slices"
	"strconv"

	"muster/accounting"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state/auditfields"
)

// auditor captures the objects that a command is about to change, so that they can be compared
// with the result. It holds only pointers to immutable records.
type auditor struct {
	text         string
	command      Command
	jobs         map[job.ID]*job.Job
	metas        map[job.ID]*job.Job // by array ID: a meta record that tasks may have been split off
	nodes        []*partition.Node   // in the command's order; nil for an unknown node
	partitions   []*partitionRow
	reservations []*reservationRow
	registry     *accounting.Registry
	config       Configuration
	trust        *Trust
	service      *Service
	rollout      *Rollout
}

// beginAudit captures the objects that c is about to change. It returns nil if the command is not
// audited.
func (m *Machine) beginAudit(e *Envelope, c Command) *auditor {
	if e.AuditText == "" {
		return nil
	}
	a := &auditor{
		text: english.Truncate(e.AuditText, accounting.MaxAuditRequestBytes), command: c,
		jobs: map[job.ID]*job.Job{}, metas: map[job.ID]*job.Job{},
		partitions: m.work.partitions, reservations: m.work.reservations, registry: m.work.registry, config: m.work.Configuration(), trust: m.work.trust,
		rollout: m.work.rollout,
	}
	if c, ok := c.(*ChangeService); ok {
		a.service = m.work.ServiceByName(c.UID, c.Name)
	}
	for _, name := range auditNodes(c) {
		a.nodes = append(a.nodes, m.work.NodeByName(name))
	}
	return a
}

// capture remembers a job record that the command is about to change. It does nothing if a is nil.
func (a *auditor) capture(j *job.Job) {
	if a == nil {
		return
	}
	if a.jobs[j.ID] == nil {
		a.jobs[j.ID] = j
	}
	if j.IsArrayMeta() && a.metas[j.Array.JobID] == nil {
		a.metas[j.Array.JobID] = j
	}
}

// auditNodes returns the names of the nodes that c modifies.
func auditNodes(c Command) []string {
	switch c := c.(type) {
	case *UpdateNodes:
		return c.Names
	case *CreateNodes:
		names := make([]string, len(c.Nodes))
		for i := range c.Nodes {
			names[i] = c.Nodes[i].Name
		}
		return names
	case *DeleteNodes:
		return c.Names
	case *Reboot:
		return c.Names
	case *ClearHealth:
		return c.Names
	case *OverrideHealth:
		return c.Names
	case *ResetBreaker:
		return c.Apply
	}
	return nil
}

// finish returns the audit record of the applied command, or nil if the command failed without
// changing anything.
func (a *auditor) finish(m *Machine, res *Result) *accounting.Audit {
	out := &accounting.Audit{At: m.work.now, UID: m.actor.UID, User: m.actor.User, Host: m.actor.Host, Request: a.text}
	switch c := a.command.(type) {
	case *UpdateNodes, *CreateNodes, *DeleteNodes, *Reboot, *ClearHealth, *OverrideHealth, *ResetBreaker:
		a.addNodes(m, out, auditNodes(c))
	case *SetPartition:
		old := findPartition(a.partitions, c.Value.Name)
		a.addObject(out, accounting.AuditPartition, c.Value.Name, auditfields.Partition(old), auditfields.Partition(m.work.Partition(c.Value.Name)))
	case *SetReservation:
		old := findReservation(a.reservations, c.Value.Name)
		a.addObject(out, accounting.AuditReservation, c.Value.Name, m.reservationFields(old), m.reservationFields(m.work.Reservation(c.Value.Name)))
	case *ChangeService:
		a.addObject(out, accounting.AuditService, c.Name, serviceFields(a.service), serviceFields(m.work.ServiceByName(c.UID, c.Name)))
	case *ChangeRollout:
		a.addRollout(out, m.work.rollout)
	case *Configure:
		a.addConfiguration(out, m.work.Configuration())
	case *UpdateRegistry:
		a.addRegistry(out, c.Changes, m.work.registry)
	case *ChangeTrust:
		a.addTrust(out, c, m.work.trust)
	case *AuditEvent:
		for _, p := range c.Parts {
			out.Add(p)
		}
	case *AmendHistory:
		out.Add(c.auditPart())
	default:
		a.addJobs(m, out, res.Jobs)
	}
	if res.Code != OK && !slices.ContainsFunc(out.Parts, func(p accounting.AuditPart) bool { return len(p.Changes) > 0 }) {
		return nil
	}
	return out
}

// recordAudit appends an audit record to the outbox. It ignores nil.
func (m *Machine) recordAudit(a *accounting.Audit) {
	if a != nil {
		m.appendOutbox(&outboxRow{audit: a})
	}
}

func findPartition(list []*partitionRow, name string) *partition.Partition {
	for _, p := range list {
		if p.Name == name {
			return &p.Partition
		}
	}
	return nil
}

func findReservation(list []*reservationRow, name string) *partition.Reservation {
	for _, v := range list {
		if v.Name == name {
			return &v.Reservation
		}
	}
	return nil
}

// reservationFields returns the audited fields of a reservation, omitting nodes that no longer
// exist.
func (m *Machine) reservationFields(v *partition.Reservation) []auditfields.Field {
	if v == nil {
		return nil
	}
	var nodes []string
	for _, id := range v.Nodes {
		if n := m.work.Node(id); n != nil {
			nodes = append(nodes, n.Name)
		}
	}
	return auditfields.Reservation(v, nodes)
}

// addObject adds the changes to a single named object.
func (a *auditor) addObject(out *accounting.Audit, kind accounting.AuditKind, name string, before, after []auditfields.Field) {
	p := accounting.AuditPart{Kind: kind}
	p.SetObjects(name, 1)
	auditfields.Diff(&p, before, after)
	out.Add(p)
}

// addNodes adds the changes to the named nodes, grouping nodes with identical changes.
func (a *auditor) addNodes(m *Machine, out *accounting.Audit, names []string) {
	g := auditfields.NewGrouper(accounting.AuditNode)
	for i, name := range names {
		if after := m.work.NodeByName(name); a.nodes[i] != nil || after != nil {
			g.Add(name, auditfields.Node(a.nodes[i]), auditfields.Node(after))
		}
	}
	g.AppendTo(out)
}

// addRollout adds the change to the state of the rolling update, as a change to all of its nodes.
func (a *auditor) addRollout(out *accounting.Audit, updated *Rollout) {
	if updated == a.rollout {
		return
	}
	before := ""
	if a.rollout != nil {
		before = a.rollout.State.String()
	}
	p := accounting.AuditPart{Kind: accounting.AuditNode}
	p.SetObjects(hostlist.Compress(updated.Names(func(*RolloutNode) bool { return true })), len(updated.Nodes))
	p.AddChange("Rollout", before, updated.State.String())
	out.Add(p)
}

// addJobs adds the changes to the given jobs. A record that was split off an array is compared
// with the array's previous meta record.
func (a *auditor) addJobs(m *Machine, out *accounting.Audit, ids []job.ID) {
	g := auditfields.NewGrouper(accounting.AuditJob)
	for _, id := range ids {
		after := m.work.Job(id)
		if after == nil {
			continue
		}
		before := a.jobs[id]
		if before == nil {
			before = a.metas[after.Array.JobID]
		}
		oldFields, newFields := auditfields.JobChange(before, after)
		g.Add(auditfields.FormatJobID(after), oldFields, newFields)
	}
	g.AppendTo(out)
}

// addConfiguration adds the settings of cluster.toml that were added, removed or changed, each
// named by table and key.
func (a *auditor) addConfiguration(out *accounting.Audit, updated Configuration) {
	p := accounting.AuditPart{Kind: accounting.AuditConfiguration}
	p.SetObjects("cluster file", 1)
	p.AddChange("Serial", auditfields.FormatUint(a.config.Serial), auditfields.FormatUint(updated.Serial))
	old, current := auditfields.Config(a.config.Source), auditfields.Config(updated.Source)
	removed, added := withoutFields(old, current), withoutFields(current, old)
	values := map[string][]string{} // of added, by name
	for _, f := range added {
		values[f.Name] = append(values[f.Name], f.Value)
	}
	replaced := map[string]int{}
	for _, f := range removed {
		after := ""
		if n := replaced[f.Name]; n < len(values[f.Name]) {
			after = values[f.Name][n]
			replaced[f.Name]++
		}
		p.AddChange(f.Name, f.Value, after)
	}
	for _, f := range added {
		if replaced[f.Name]--; replaced[f.Name] < 0 {
			p.AddChange(f.Name, "", f.Value)
		}
	}
	out.Add(p)
}

// withoutFields returns list without the first occurrences of the fields in others, as many of each as that has.
func withoutFields(list, others []auditfields.Field) (rest []auditfields.Field) {
	counts := make(map[auditfields.Field]int, len(others))
	for _, f := range others {
		counts[f]++
	}
	for _, f := range list {
		if counts[f]--; counts[f] < 0 {
			rest = append(rest, f)
		}
	}
	return rest
}

// addRegistry adds the changes to each registry record named in changes.
func (a *auditor) addRegistry(out *accounting.Audit, changes []accounting.Change, updated *accounting.Registry) {
	for i := range changes {
		c := &changes[i]
		var p accounting.AuditPart
		var old accounting.Change
		var before, after []auditfields.Field
		switch {
		case c.Account != nil:
			p.Kind = accounting.AuditAccount
			p.SetObjects(c.Account.Name, 1)
			old.Account = a.registry.Account(c.Account.Name)
			before, after = auditfields.Account(old.Account), auditfields.Account(updated.Account(c.Account.Name))
		case c.User != nil:
			p.Kind = accounting.AuditUser
			p.SetObjects(c.User.Name, 1)
			old.User = a.registry.User(c.User.Name)
			before, after = auditfields.User(old.User), auditfields.User(updated.User(c.User.Name))
		case c.Assoc != nil:
			v := c.Assoc
			p.Kind = accounting.AuditAssociation
			p.SetObjects(v.String(), 1)
			old.Assoc = a.registry.Assoc(v.Account, v.User, v.Partition)
			before, after = auditfields.Association(old.Assoc), auditfields.Association(updated.Assoc(v.Account, v.User, v.Partition))
		case c.QOS != nil:
			p.Kind = accounting.AuditQOS
			p.SetObjects(c.QOS.Name, 1)
			old.QOS = a.registry.LookupQOS(c.QOS.Name)
			before, after = auditfields.QOS(old.QOS), auditfields.QOS(updated.LookupQOS(c.QOS.Name))
		case c.Resource != nil:
			name := c.Resource.LicenseName()
			p.Kind = accounting.AuditResource
			p.SetObjects(name, 1)
			old.Resource = a.registry.Resource(name)
			before, after = auditfields.Resource(old.Resource), auditfields.Resource(updated.Resource(name))
		default:
			continue
		}
		auditfields.Diff(&p, before, after)
		if before != nil && after == nil {
			p.SetDeleted(old)
		}
		out.Add(p)
	}
}

// addTrust adds the change to the join token, session or revocation that c refers to.
func (a *auditor) addTrust(out *accounting.Audit, c *ChangeTrust, updated *Trust) {
	id := c.Delete
	switch {
	case c.Create != nil:
		id = c.Create.ID
	case c.Use != nil:
		id = c.Use.ID
	case c.Session != nil:
		if start := c.Session.Start; start != nil {
			kind := "browser session"
			if start.Secret == (SecretHash{}) {
				kind = "sign-in link"
			}
			if s := updated.findSession(0, func(s *WebSession) bool { return s.Secret == start.Secret && s.Ticket == start.Ticket }); s != nil {
				out.Add(UserCredentialPart(kind, &s.Owner, s.Expires))
			}
		}
		return
	case c.Enable != "":
		p := accounting.AuditPart{Kind: accounting.AuditCertificate}
		p.SetObjects(c.Enable, 1)
		p.AddChange("Disabled", strconv.FormatBool(a.trust.IsDisabled(c.Enable)), "false")
		out.Add(p)
		return
	case c.Rename != nil:
		p := accounting.AuditPart{Kind: accounting.AuditCertificate}
		p.SetObjects(c.Rename.From, 1)
		p.AddChange("User", c.Rename.From, c.Rename.To)
		out.Add(p)
		return
	case c.Retire != nil:
		p := accounting.AuditPart{Kind: accounting.AuditCertificate}
		p.SetObjects(c.Retire.Name, 1)
		p.AddChange("Role", "", c.Retire.Role)
		p.AddChange("RetiredThrough", "", auditfields.FormatTime(updated.RefusedThrough(c.Retire.Role, c.Retire.Name)))
		out.Add(p)
		return
	case c.Revoke != nil:
		role, name := c.Revoke.Role, c.Revoke.Name
		p := accounting.AuditPart{Kind: accounting.AuditCertificate}
		p.SetObjects(name, 1)
		p.AddChange("Role", "", role)
		p.AddChange("RevokedThrough", auditfields.FormatTime(max(a.trust.RevokedThrough(role, name), 0)), auditfields.FormatTime(updated.RevokedThrough(role, name)))
		if c.Revoke.IsDisabled {
			p.AddChange("Disabled", strconv.FormatBool(a.trust.IsDisabled(name)), "true")
		}
		var joined []string
		for _, host := range updated.Descendants(role, name) {
			if !c.KeepDescendants && !a.trust.IsRevoked(host.Role, host.Name, host.Issued) {
				joined = append(joined, host.Name)
			}
		}
		if len(joined) > 0 {
			p.AddChange("JoinedHosts", "", hostlist.Compress(joined))
		}
		out.Add(p)
		return
	}
	a.addObject(out, accounting.AuditToken, auditfields.FormatUint(id), tokenFields(a.trust.Token(id)), tokenFields(updated.Token(id)))
}

// UserCredentialPart describes a new token, sign-in link or session of a user for the audit log.
func UserCredentialPart(kind string, owner *job.Owner, expires job.Time) accounting.AuditPart {
	p := accounting.AuditPart{Kind: accounting.AuditToken}
	p.SetObjects(owner.User, 1)
	p.AddChange("Type", "", kind)
	p.AddChange("UID", "", strconv.FormatUint(uint64(owner.UID), 10))
	p.AddChange("Origin", "", owner.Origin.String())
	p.AddChange("Expires", "", auditfields.FormatTime(expires))
	return p
}

// tokenFields returns the audited fields of a join token, which exclude the hash of its secret.
func tokenFields(t *JoinToken) []auditfields.Field {
	if t == nil {
		return nil
	}
	fields := []auditfields.Field{
		{Name: "Role", Value: t.Role},
		{Name: "Names", Value: t.Names},
		{Name: "Portal", Value: t.Portal},
		{Name: "Users", Value: auditfields.FormatList(t.Users)},
		{Name: "Origin", Value: t.Origin.String()},
		{Name: "Subnets", Value: auditfields.FormatList(t.Subnets)},
		{Name: "Uses", Value: auditfields.FormatUint(t.MaxUses)},
		{Name: "Used", Value: auditfields.FormatUint(t.Used)},
		{Name: "Expires", Value: auditfields.FormatTime(t.Expires)},
	}
	if t.Dynamic {
		fields = append(fields, auditfields.Field{Name: "Dynamic", Value: "yes"}, auditfields.Field{Name: "Features", Value: auditfields.FormatList(t.FeatureLimit.Allowed)})
	}
	return fields
}
