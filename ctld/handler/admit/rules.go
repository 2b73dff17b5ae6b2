package admit

import (
	"reflect"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/conf/settings"
	"muster/job"
	"muster/partition"
)

// ruleInput returns the job attributes that submit rules match on. An unspecified account or QOS
// is replaced by its default, so that omitting it cannot bypass a rule.
func (s *submission) ruleInput(req *job.Request, account, qos string) *settings.RuleInput {
	account, qos = s.withDefaultAccount(req, account, qos)
	a := &settings.RuleInput{
		User: s.owner.User, Groups: s.owner.GroupNames,
		Account: account, QOS: qos, Partitions: slices.Clone(req.Partitions),
		Devices: settings.RequestedGRESNames(&req.GRES), Nodes: settings.RequestedNodes(req), Limit: req.Timing.Limit,
	}
	if a.Limit == 0 {
		for _, name := range req.Partitions {
			if p := s.snap.Partition(name); p != nil {
				a.Limit = max(a.Limit, p.TimeLimitFor(req))
			}
		}
	}
	return a
}

// withDefaultAccount returns account and qos as they are spelled in the registry, and with empty values replaced by the
// user's defaults.
func (s *submission) withDefaultAccount(req *job.Request, account, qos string) (string, string) {
	registry := s.snap.Registry()
	if lower := strings.ToLower(account); registry.Account(account) == nil && registry.Account(lower) != nil {
		account = lower // names are case-insensitive, as in Slurm
	}
	if lower := strings.ToLower(qos); registry.LookupQOS(qos) == nil && registry.LookupQOS(lower) != nil {
		qos = lower
	}
	if policy := &s.cluster.Policy; policy.EnforceDefined && len(policy.Enforce) == 0 {
		return s.withDefinedDefaults(req, account, qos)
	}
	if account == "" {
		if u := registry.User(s.owner.User); u != nil {
			account = u.DefaultAccount
		}
	}
	if qos == "" {
		qos = registry.DefaultQOSFor(s.association(req, account))
		if qos == "" {
			qos = accounting.DefaultQOS
		}
	}
	return account, qos
}

// withDefinedDefaults is withDefaultAccount for a cluster that admits users without an association. The defaults also replace a
// label that would let the job escape a setting, and one that a service got before the cluster had accounts.
func (s *submission) withDefinedDefaults(req *job.Request, account, qos string) (string, string) {
	registry := s.snap.Registry()
	allowsLabels := !registry.HasAccounts() || s.isOfStoredTemplate
	if account == "" || allowsLabels && registry.Account(account) == nil && !registry.KeepsAccountLabels() {
		account = registry.DefaultAccountFor(s.owner.User)
	}
	if qos == "" || allowsLabels && registry.LookupQOS(qos) == nil && !registry.KeepsQOSLabels() {
		qos = registry.DefaultQOSOrRoot(s.association(req, account))
	}
	return account, qos
}

// applyRules applies the submit rules, which may modify the request or reject it with their own message. They see an
// update only if it changes an attribute that they match on, and is not by root.
func (s *submission) applyRules(req *job.Request) error {
	if len(s.cluster.Rules) == 0 {
		return nil
	}
	wanted := s.ruleInput(req, s.account, s.qos)
	if j := s.old; j != nil && (s.r.Caller.UID == 0 || reflect.DeepEqual(wanted, s.ruleInput(j.Request, j.Account, j.QOS))) {
		return nil
	}
	if s.owner.GroupNames == nil && s.cluster.HasGroupRules() {
		return s.groupsUnavailable()
	}
	after := *wanted
	if r := settings.ApplyRules(s.cluster.Rules, &after); r != nil {
		return api.Denied(r.Reject)
	}
	if !slices.Equal(wanted.Partitions, after.Partitions) {
		s.setPartitions(req, after.Partitions)
	}
	if after.Account != wanted.Account {
		req.Account, s.account = after.Account, after.Account
	}
	if after.QOS != wanted.QOS {
		req.QOS, s.qos = after.QOS, after.QOS
	}
	return nil
}

// groupsUnavailable returns the error for a decision that needs the owner's groups. Commands retry it.
func (s *submission) groupsUnavailable() error {
	return api.Errorf(api.ErrUnavailable, "%s", partition.GroupsUnknown(s.owner.User))
}
