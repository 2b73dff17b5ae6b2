package state

import (
	"slices"

	"muster/accounting"
	"muster/internal/wire"
	"muster/partition"
)

// Registry returns the accounts, users, associations and QOS. For the jobs in the queue, use its ForJobs.
func (s *Snapshot) Registry() *accounting.Registry { return s.registry }

// Licenses returns the licenses of the configuration, followed by the resources that the cluster has
// a part of. A resource replaces a configured license of the same name.
func (s *Snapshot) Licenses() []partition.License {
	return s.listLicenses((*accounting.Resource).Total)
}

// UsableLicenses is like Licenses, but without those that are in use outside of jobs.
func (s *Snapshot) UsableLicenses() []partition.License {
	return s.listLicenses(func(r *accounting.Resource) uint32 { return r.Total() - min(r.Total(), r.Deficit) })
}

func (s *Snapshot) listLicenses(count func(*accounting.Resource) uint32) []partition.License {
	if len(s.registry.Resources) == 0 {
		return s.cluster.Licenses
	}
	list := slices.DeleteFunc(slices.Clone(s.cluster.Licenses), func(l partition.License) bool {
		r := s.registry.Resource(l.Name)
		return r != nil && r.Allowed != 0
	})
	for _, r := range s.registry.Resources {
		if r.Allowed != 0 {
			list = append(list, partition.License{Name: r.LicenseName(), Total: count(r)})
		}
	}
	return list
}

// EnforcesAccounting reports whether the accounting rules can refuse a job.
func (s *Snapshot) EnforcesAccounting() bool {
	policy := &s.cluster.Policy
	return len(policy.Enforce) > 0 || policy.EnforceDefined && !s.registry.IsUnchanged()
}

// Rules returns the accounting rules that the configuration enforces, based on the registry and
// usage of this snapshot.
func (s *Snapshot) Rules() *accounting.Rules {
	rules := accounting.RulesOf(s.effectiveRegistry(), &s.cluster.Policy)
	rules.Usage = s
	rules.Spending = s
	rules.Decays = s.cluster.Policy.Priority.HalfLife > 0
	if slices.ContainsFunc(s.partitions, func(p *partitionRow) bool { return p.QOS != "" }) {
		rules.Partitions = s
	}
	return rules
}

// setRegistry replaces the registry and updates the state hash. Unchanged records are the same
// pointers in both registries and are not hashed again.
func (t *tables) setRegistry(next *accounting.Registry) {
	old := t.work.registry
	rehashList(t, old.Accounts, next.Accounts)
	rehashList(t, old.Users, next.Users)
	rehashList(t, old.QOS, next.QOS)
	rehashList(t, old.Resources, next.Resources)
	rehashList(t, old.Deleted, next.Deleted)
	rehashList(t, old.Removed, next.Removed)
	rehashList(t, old.Assocs, next.Assocs)
	if t.work.registry.Serial > 0 {
		t.work.hash.sub(t.hasher.hashRecord(tableRegistry, 1, serialRecord(t.work.registry)))
	}
	t.work.hash.add(t.hasher.hashRecord(tableRegistry, 1, serialRecord(next)))
	t.work.registry = next
	t.invalidateAbsoluteLimits()
	t.invalidateAccountUsage()
}

// rehashList updates the state hash for the differences between two versions of one of the registry's lists.
func rehashList[E accounting.Entity](t *tables, old, next []E) {
	for record, isAdded := range accounting.Differences(old, next) {
		hash := t.hasher.hashRecord(tableRegistry, 0, &registryRecord{record})
		if isAdded {
			t.work.hash.add(hash)
		} else {
			t.work.hash.sub(hash)
		}
	}
}

// serialRecord returns the record under which the registry's serial number is hashed and stored.
func serialRecord(registry *accounting.Registry) *UpdateRegistry {
	return &UpdateRegistry{BaseSerial: registry.Serial}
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
	for _, r := range registry.Resources {
		out = append(out, r)
	}
	for _, r := range registry.Deleted {
		out = append(out, r)
	}
	for _, r := range registry.Removed {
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

// toChange returns the accounting.Change that creates the registry record r.
func toChange(r wire.Message) accounting.Change {
	var c accounting.Change
	switch r := r.(type) {
	case *accounting.Account:
		c.Account = r
	case *accounting.DeletedAccount:
		c.Deleted = r
	case *accounting.RemovedAssoc:
		c.Removed = r
	case *accounting.User:
		c.User = r
	case *accounting.QOS:
		c.QOS = r
	case *accounting.Association:
		c.Assoc = r
	case *accounting.Resource:
		c.Resource = r
	}
	return c
}

// AdminLevel returns a user's administrative privileges. Root and the users listed in
// policy.administrators of cluster.toml are administrators; other users have the AdminLevel set
// with sacctmgr(1). A disabled user has none.
func (s *Snapshot) AdminLevel(uid uint32, name string) accounting.AdminLevel {
	if s.trust.IsDisabled(name) {
		return accounting.AdminNone
	}
	if uid == 0 || name != "" && slices.Contains(s.Cluster().Policy.Permissions.Administrators, name) {
		return accounting.Administrator
	}
	if u := s.Registry().User(name); u != nil {
		return u.Admin
	}
	return accounting.AdminNone
}

// MayUseWCKey reports whether a user's jobs may have a WCKey: the user has it, or WCKeys are not enforced.
func (s *Snapshot) MayUseWCKey(user, key string) bool {
	u := s.Registry().User(user)
	return !slices.Contains(s.cluster.Policy.Enforce, "wckeys") || u != nil && slices.Contains(u.WCKeys, key)
}
