package state

import (
	"slices"

	"muster/accounting"
	"muster/internal/wire"
)

// UpdateRegistry changes accounts, users, associations and QOS, as sacctmgr(1) does.
type Accounting struct {
	// BaseSerial is the serial number of the registry that Changes were computed from. If the
	// registry has changed since, the command fails with Conflict and must be recomputed.
	Seen    uint64
	Changes []accounting.Change
}

// Kind implements Command.
func (*Accounting) Kind() Kind { return KindAccounting }

// Code implements wire.Message.
func (a *Accounting) Code(c *wire.Coder) {
	c.Uint64(1, &a.Seen)
	wire.Slice(c, 2, &a.Changes)
}

// Registry returns the accounts, users, associations and QOS.
func (s *Snapshot) Registry() *accounting.Registry { return s.registry }

// EnforcesAccounting reports whether policy.enforce is set in the configuration. If it is not, the
// accounting rules admit every job.
func (s *Snapshot) Enforces() bool { return len(s.cluster.Policy.Enforce) > 0 }

// Rules returns the accounting rules that the configuration enforces, based on the registry and
// usage of this snapshot.
func (s *Snapshot) Rules() *accounting.Rules {
	rules := accounting.RulesOf(s.effectiveRegistry(), s.cluster.Policy.Enforce)
	rules.Used = s
	rules.Decays = s.cluster.Policy.Priority.HalfLife > 0
	if slices.ContainsFunc(s.partitions, func(p *partitionRow) bool { return p.QOS != "" }) {
		rules.Partitions = s
	}
	return rules
}

// apply replaces the registry, then updates the stored usage and the fair shares to match.
func (c *Accounting) apply(m *Machine) Result {
	old := m.work.registry
	if c.Seen != old.Serial {
		return Result{Code: Conflict, Text: "somebody else has changed the accounts meanwhile"}
	}
	next, err := old.With(c.Changes)
	if err != nil {
		return Result{Code: Invalid, Text: err.Error()}
	}
	if reason := m.checkDeletable(c.Changes); reason != "" {
		return Result{Code: InUse, Text: reason}
	}
	m.setRegistry(next)
	for i := range c.Changes {
		if a := c.Changes[i].Assoc; a != nil && c.Changes[i].Was != "" {
			m.inheritUsage(a, c.Changes[i].Was)
		}
	}
	m.pruneUsage()
	for i := range c.Changes {
		if c.Changes[i].Forget {
			m.resetUsageFor(&c.Changes[i])
		}
	}
	m.invalidateFairShares()
	return Result{}
}

// checkDeletable returns an error text if changes delete an association or QOS that still has
// jobs, and "" otherwise.
func (m *Machine) checkDeletable(changes []accounting.Change) string {
	for i := range changes {
		switch c := &changes[i]; {
		case !c.Delete:
		case c.Assoc != nil && c.Assoc.User != "":
			key := accounting.UsageKey{Kind: accounting.HeldByAssoc, Account: c.Assoc.Account, User: c.Assoc.User}
			if c.Assoc.Partition != "" {
				key.Kind = accounting.HeldByPart
				key.Partition = c.Assoc.Partition
			}
			if u := m.work.Use(key); !u.Empty() {
				return "Job(s) active, cancel job(s) before remove: " + c.Assoc.String()
			}
		case c.QOS != nil:
			if u := m.work.Use(accounting.UsageKey{Kind: accounting.HeldByQOS, QOS: c.QOS.Name}); !u.Empty() {
				return "Job(s) active, cancel job(s) before remove: QOS " + c.QOS.Name
			}
		}
	}
	return ""
}

// setRegistry replaces the registry and updates the state hash. Unchanged records are the same
// pointers in both registries and are not hashed again.
func (m *Machine) setRegistry(next *accounting.Registry) {
	old := registryRecords(m.work.registry)
	added := map[wire.Message]bool{}
	for _, r := range registryRecords(next) {
		added[r] = true
	}
	for _, r := range old {
		if added[r] {
			delete(added, r)
			continue
		}
		m.work.hash.sub(m.hasher.hashRecord(tableRegistry, 0, &registryRecord{r}))
	}
	for _, r := range registryRecords(next) {
		if added[r] {
			m.work.hash.add(m.hasher.hashRecord(tableRegistry, 0, &registryRecord{r}))
		}
	}
	if m.work.registry.Serial > 0 {
		m.work.hash.sub(m.hasher.hashRecord(tableRegistry, 1, serialRecord(m.work.registry)))
	}
	m.work.hash.add(m.hasher.hashRecord(tableRegistry, 1, serialRecord(next)))
	m.work.registry = next
	m.invalidateAbsoluteLimits()
	m.invalidateAccountUsage()
}

// serialRecord returns the record under which the registry's serial number is hashed and stored.
func serialRecord(registry *accounting.Registry) *Accounting {
	return &Accounting{Seen: registry.Serial}
}

// registryRecords returns all records of a registry, ordered by kind and name.
func registryRecords(registry *accounting.Registry) []wire.Message {
	var out []wire.Message
	for _, r := range registry.Accounts {
		out = append(out, r)
	}
	for _, r := range registry.Users {
		out = append(out, r)
	}
	for _, r := range registry.QOS {
		out = append(out, r)
	}
	for _, r := range registry.Assocs {
		out = append(out, r)
	}
	return out
}

// registryRecord encodes a registry record together with its kind, as the accounting.Change that
// would create it.
type registryRecord struct{ wire.Message }

// Code implements wire.Message.
func (r *registryRecord) Code(c *wire.Coder) {
	change := toChange(r.Message)
	change.Code(c)
}

func toChange(r wire.Message) accounting.Change {
	var c accounting.Change
	switch r := r.(type) {
	case *accounting.Account:
		c.Account = r
	case *accounting.User:
		c.User = r
	case *accounting.QOS:
		c.QOS = r
	case *accounting.Association:
		c.Assoc = r
	}
	return c
}

// writeRegistry writes the registry's serial number and records to the snapshot file.
func (s *snapshotWriter) writeRegistry(registry *accounting.Registry) {
	all := serialRecord(registry)
	for _, r := range registryRecords(registry) {
		all.Changes = append(all.Changes, toChange(r))
	}
	s.put(tableRegistry, all)
}

// readRegistry restores a record written by writeRegistry.
func (s *restorer) readRegistry(b []byte) error {
	all := &Accounting{}
	if err := wire.Decode(b, all); err != nil {
		return err
	}
	empty := &accounting.Registry{}
	next, err := empty.With(all.Changes)
	if err != nil {
		return err
	}
	next.Serial = all.Seen
	m := s.m
	m.work.registry = next
	s.hash.add(m.hasher.hashRecord(tableRegistry, 1, serialRecord(next)))
	for _, r := range registryRecords(next) {
		s.hash.add(m.hasher.hashRecord(tableRegistry, 0, &registryRecord{r}))
	}
	return nil
}

// checkStartLimits returns why the accounting rules forbid starting a pending job, or "" if they
// allow it. The scheduler has made the same check; this one catches several starts of one plan
// that together exceed a limit, and changes made since the plan was computed.
func (m *Machine) checkStartLimits(r *jobRow, c *Start) string {
	if !m.work.Enforces() {
		return ""
	}
	rules := m.work.Rules()
	req := accounting.LimitRequest{Account: r.Account, User: r.Owner.User, Partition: c.Alloc.Partition, QOS: r.QOS, Granted: r.Request.QOSByAdmin,
		Want: accounting.Judged(r.Request, accounting.UseOf(&c.Alloc)), Wall: c.Limit, Now: m.work.now}
	if r.Request.Timing.ByAdmin {
		req.Wall = 0
	}
	if denial := rules.Start(&m.work, &req); denial.Is() {
		return denial.Reason.String() + ": " + denial.Detail
	}
	return ""
}

// checkSubmitLimits returns why the accounting rules reject the new jobs, or "" if they accept
// them.
func (m *Machine) checkSubmitLimits(jobs []NewJob) string {
	if !m.work.Enforces() {
		return ""
	}
	rules := m.work.Rules()
	if !rules.Limits {
		return ""
	}
	for i := range jobs {
		n := &jobs[i]
		req := accounting.LimitRequest{Account: n.Account, User: n.Owner.User, QOS: n.QOS, Want: accounting.InUse{Submitted: 1}}
		if n.Tasks != nil {
			req.Want.Submitted = uint64(n.Tasks.Len())
		}
		if len(jobs) > 1 {
			req.Want.Submitted = uint64(len(jobs))
		}
		for _, req.Partition = range n.Request.Partitions {
			if denial := rules.Queue(&m.work, &req); denial.Is() {
				return denial.Reason.String() + ": " + denial.Detail
			}
		}
	}
	return ""
}

// AdminLevel returns a user's administrative privileges. Root and the users listed in
// policy.administrators of cluster.toml are administrators; other users have the AdminLevel set
// with sacctmgr(1).
func (s *Snapshot) AdminLevel(uid uint32, name string) accounting.AdminLevel {
	if uid == 0 || name != "" && slices.Contains(s.Cluster().Policy.Administrators, name) {
		return accounting.Administrator
	}
	if u := s.Registry().User(name); u != nil {
		return u.Admin
	}
	return accounting.AdminNone
}
