package dormant

import (
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/partition"
)

const (
	enforcedLimits = enforceDefined + `, or "limits" in enforce`
	enforcedQOS    = enforceDefined + `, or "qos" in enforce`
)

// InRegistry returns the dormant settings of all QOS and associations.
func (c *Cluster) InRegistry() (found []Setting) {
	for _, q := range c.Registry.QOS {
		found = append(found, c.InQOS(q)...)
	}
	for _, a := range c.Registry.Assocs {
		found = append(found, c.InAssociation(a)...)
	}
	return found
}

// rules returns what the cluster enforces once it has any setting.
func (c *Cluster) rules() *accounting.Rules {
	r := accounting.RulesOf(c.Registry, &c.Settings.Policy)
	r.Limits = r.Limits || r.Defined
	return r
}

// InAssociation returns the dormant settings of an association, which may be nil.
func (c *Cluster) InAssociation(a *accounting.Association) []Setting {
	if a == nil {
		return nil
	}
	f := finder{Cluster: c, subject: a.String()}
	f.checkLimits(a.Limits.Named())
	for _, guaranteed := range a.GuaranteedTRES {
		f.checkTRES("GuaranteedTRES", guaranteed.Name)
	}
	restrictsQOS := len(a.QOS) > 0 && (a.User != "" || a.Account != accounting.RootAccount || len(c.Registry.QOS) > 1)
	f.check("QOS", restrictsQOS, c.rules().ChecksQOS(), NeedsEnforcement, enforcedQOS)
	weights := &c.Settings.Policy.Priority
	priority, hasPriority := a.Priority.Get()
	f.check("Priority", hasPriority && priority > 0, weights.Multifactor && weights.Assoc > 0, NeedsSetting, "the weight association in [priority]")
	exists := slices.ContainsFunc(c.Partitions, func(p *partition.Partition) bool { return p.Name == a.Partition })
	f.check("Partition", a.Partition != "", exists, NeedsName, fmt.Sprintf("the partition %q, which does not exist", a.Partition))
	return f.found
}

// InQOS returns the dormant settings of a QOS, which may be nil.
func (c *Cluster) InQOS(q *accounting.QOS) []Setting {
	if q == nil {
		return nil
	}
	f := finder{Cluster: c, subject: "QOS " + q.Name}
	policy := &c.Settings.Policy
	rules := c.rules()
	f.checkLimits(q.NamedLimits())
	f.check("LimitFactor", q.LimitFactor != 0, rules.Limits, NeedsEnforcement, enforcedLimits)
	f.check("DenyOnLimit", q.Flags.Has(accounting.DenyOnLimit), rules.Limits, NeedsEnforcement, enforcedLimits)
	f.check("RequiresReservation", q.Flags.Has(accounting.RequiresReservation), rules.ChecksQOS(), NeedsEnforcement, enforcedQOS)
	f.check("UsageFactorSafe", q.Flags.Has(accounting.UsageFactorSafe), rules.Safe, NeedsSetting, `"safe" in enforce of [policy]`)
	f.check("UsageThreshold", q.UsageThreshold != 0, q.Flags.Has(accounting.EnforceUsageThreshold), NeedsSetting, "Flags+=EnforceUsageThreshold")
	f.check("UsageThreshold", q.UsageThreshold != 0, c.checksAccounts(), NeedsEnforcement, enforceDefined+`, or "associations" in enforce`)

	const byQOS = `preempt = "qos" in [policy]`
	preemptsByQOS := policy.Preempt.Type == partition.PreemptByQOS
	f.check("Preempt", len(q.Preempt) > 0, preemptsByQOS, NeedsSetting, byQOS)
	f.check("PreemptMode", q.PreemptMode != partition.PreemptUnset || q.Within || q.ByPriority, preemptsByQOS, NeedsSetting, byQOS)
	f.check("GraceTime", q.GraceTime > 0, preemptsByQOS || c.mayReclaim(), NeedsSetting, byQOS+orGuarantee)
	f.check("PreemptExemptTime", q.PreemptExemptTime != 0, policy.Preempt.Type != "" || c.mayReclaim(), NeedsSetting, "preempt in [policy]"+orGuarantee)
	ordersJobs := policy.Priority.Multifactor && policy.Priority.QOS > 0 || policy.Priority.QOSTier
	f.check("Priority", q.Priority > 0, ordersJobs || preemptsByQOS, NeedsSetting, "the weight qos, or qos_tier, in [priority]")
	return f.found
}

func (f *finder) checkLimits(limits []accounting.NamedLimit) {
	var names []string
	for _, l := range limits {
		names = append(names, l.Name)
		for _, tres := range l.TRES {
			f.checkTRES(l.Name, tres.Name)
		}
	}
	f.check(strings.Join(names, ","), len(names) > 0, f.rules().Limits, NeedsEnforcement, enforcedLimits)
}
