// Package dormant finds the settings of partitions, submit rules, associations and QOS that have no effect, because
// something that they depend on is missing. Package conf does the same for the other keys of cluster.toml.
//
// Commands refuse a change that adds such a setting, and muster doctor lists those that a cluster has already.
package dormant

import (
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/conf/settings"
	"muster/gres"
	"muster/partition"
)

// Cause says what a dormant setting lacks.
type Cause uint8

// Causes of dormancy.
const (
	NeedsSetting     Cause = iota // another setting
	NeedsName                     // the account, QOS, partition or resource that it names
	NeedsNodes                    // a GRES that no node has so far, while nodes have yet to join
	NeedsEnforcement              // policy.enforce or policy.enforce_defined
)

// Setting is a setting that has no effect.
type Setting struct {
	Subject string // such as "partition main" or "[policy]"
	Name    string // the key, or the option of sacctmgr
	Missing string // what it lacks, in words that can follow "without"
	Cause   Cause
}

// String describes the setting and what it lacks.
func (s Setting) String() string {
	return fmt.Sprintf("%s: %s has no effect without %s", s.Subject, s.Name, s.Missing)
}

// Remedy is the advice that goes with any Setting.
const Remedy = "add what is missing first, or remove the setting"

// Added returns the settings of after that before lacks, each once.
func Added(before, after []Setting) (added []Setting) {
	seen := map[Setting]bool{}
	for _, s := range before {
		seen[s] = true
	}
	for _, s := range after {
		if !seen[s] {
			seen[s] = true
			added = append(added, s)
		}
	}
	return added
}

// Cluster holds what settings depend on. Without a Registry, only those are found that a cluster file alone makes dormant.
type Cluster struct {
	Settings     *settings.Cluster
	Partitions   []*partition.Partition
	Registry     *accounting.Registry
	Capacity     accounting.TRESList // of all nodes
	ExpectsNodes bool                // some nodes have not reported their hardware
}

// finder collects the dormant settings of one subject.
type finder struct {
	*Cluster
	subject string
	found   []Setting
}

// check records the named setting if it isSet, but lacks its prerequisite.
func (f *finder) check(name string, isSet, hasPrerequisite bool, cause Cause, missing string) {
	if isSet && !hasPrerequisite {
		f.found = append(f.found, Setting{f.subject, name, missing, cause})
	}
}

// mayReclaim reports whether accounts may have guarantees, by which jobs are preempted whatever the policy says.
func (c *Cluster) mayReclaim() bool { return c.Registry == nil || c.Registry.HasGuarantees() }

const orGuarantee = ", or an account with GuaranteedTRES"

// InFile returns the dormant settings that cluster.toml or scontrol has made.
func (c *Cluster) InFile() []Setting {
	found := c.InPolicy()
	for _, p := range c.Partitions {
		found = append(found, c.InPartition(p)...)
	}
	for i := range c.Settings.Rules {
		found = append(found, c.inRule(&c.Settings.Rules[i])...)
	}
	return found
}

// InPolicy returns those of [policy] and [priority] that depend on more than the file.
func (c *Cluster) InPolicy() []Setting {
	policy := &c.Settings.Policy
	f := finder{Cluster: c, subject: "[policy]"}
	f.check("preempt_exempt_time", policy.Preempt.ExemptTime > 0, policy.Preempt.Type != "" || c.mayReclaim(), NeedsSetting, "preempt in [policy]"+orGuarantee)
	for _, price := range c.Settings.Pricing.Prices {
		f.checkTRES("prices", price.TRES)
	}
	f.subject = "[priority]"
	for _, w := range policy.Priority.TRES {
		f.checkTRES("tres", w.TRES)
	}
	return f.found
}

// InPartition returns the dormant settings of a partition.
func (c *Cluster) InPartition(p *partition.Partition) []Setting {
	f := finder{Cluster: c, subject: "partition " + p.Name}
	policy := &c.Settings.Policy
	const byTier = `preempt = "partition_prio" in [policy]`
	preemptsByTier := policy.Preempt.Type == partition.PreemptByTier
	switch mode, _ := partition.ParsePreemptMode(p.PreemptMode); mode {
	case partition.PreemptUnset:
	case partition.PreemptOff: // it is true of a cluster without preemption
		f.check("preempt_mode", true, policy.Preempt.Type != partition.PreemptByQOS || c.mayReclaim(), NeedsSetting, byTier+orGuarantee)
	default:
		f.check("preempt_mode", true, preemptsByTier, NeedsSetting, byTier)
	}
	f.check("grace_time", p.GraceTime > 0, preemptsByTier || c.mayReclaim(), NeedsSetting, byTier+orGuarantee)
	isLikeTier := p.JobFactor == p.PriorityTier // Slurm's Priority sets both
	f.check("priority_job_factor", p.JobFactor != 1 && !isLikeTier, policy.Priority.Multifactor && policy.Priority.Partition > 0,
		NeedsSetting, "the weight partition in [priority]")
	hasPower := c.Settings.Power.IsEnabled()
	f.check("suspend_timeout", p.Power.SuspendTimeout != nil, hasPower, NeedsSetting, PowerPrograms)
	f.check("resume_timeout", p.Power.ResumeTimeout != nil, hasPower, NeedsSetting, PowerPrograms)
	f.check("power_down_on_idle", p.Power.DownOnIdle, hasPower, NeedsSetting, PowerPrograms)
	for _, w := range p.Billing {
		f.checkTRES("tres_billing_weights", w.TRES)
	}
	if c.Registry == nil {
		return f.found
	}
	f.check("qos", isName(p.QOS), c.Registry.LookupQOS(p.QOS) != nil, NeedsName, fmt.Sprintf("the QOS %q, which does not exist", p.QOS)) // its case matters
	f.checkQOS("allow_qos", p.AllowQOS...)
	f.checkQOS("deny_qos", p.DenyQOS...)
	f.checkAccounts("allow_accounts", p.AllowAccounts...)
	f.checkAccounts("deny_accounts", p.DenyAccounts...)
	const anyAccount = enforceDefined + `, or "associations" in enforce, because any user can name any account`
	f.check("allow_accounts", len(p.AllowAccounts) > 0, c.checksAccounts(), NeedsEnforcement, anyAccount)
	f.check("deny_accounts", len(p.DenyAccounts) > 0, c.checksAccounts(), NeedsEnforcement, anyAccount)
	return f.found
}

// PowerPrograms is what the settings of power saving need.
const PowerPrograms = "suspend_program and resume_program in [power]"

const enforceDefined = "enforce_defined = true in [policy]"

func (c *Cluster) checksAccounts() bool {
	return c.Settings.Policy.EnforceDefined || len(c.Settings.Policy.Enforce) > 0
}

func (c *Cluster) inRule(r *settings.SubmitRule) []Setting {
	if c.Registry == nil {
		return nil
	}
	f := finder{Cluster: c, subject: "rule " + r.Name}
	f.checkAccounts("accounts", r.Accounts...)
	f.checkAccounts("set_account", r.SetAccount)
	if c.checksAccounts() { // otherwise it may be a label
		f.checkQOS("qos", r.QOS...)
	}
	f.checkQOS("set_qos", r.SetQOS)
	if r.Device != "" {
		f.checkTRES("device", "gres/"+strings.ToLower(r.Device))
	}
	return f.found
}

// isName reports whether an entry of a list names something.
func isName(entry string) bool { return entry != "" && !strings.EqualFold(entry, "ALL") }

func (f *finder) checkQOS(key string, list ...string) {
	for _, name := range list {
		f.check(key, isName(name), f.Registry.HasQOSNamed(name), NeedsName, fmt.Sprintf("the QOS %q, which does not exist", name))
	}
}

func (f *finder) checkAccounts(key string, list ...string) {
	for _, name := range list {
		isLabel := !f.checksAccounts() && !f.Registry.HasAccounts()
		f.check(key, isName(name), isLabel || f.Registry.HasAccountNamed(name), NeedsName, fmt.Sprintf("the account %q, which does not exist", name))
	}
}

// checkTRES records a setting that names a TRES which no job can hold. Accelerators count as present, because
// the recommended billing weights name them.
func (f *finder) checkTRES(key, tres string) {
	family, name, _ := strings.Cut(tres, "/")
	switch {
	case slices.Contains([]string{"cpu", "mem", "node", "billing", accounting.Energy}, tres):
	case name == "" || family != "gres" && family != "license":
		f.check(key, true, false, NeedsName, fmt.Sprintf("a TRES in place of %q, such as cpu, mem, node, gres/gpu or license/NAME", tres))
	case f.Registry == nil:
	case family == "license":
		isDeclared := slices.ContainsFunc(f.Settings.Licenses, func(l partition.License) bool { return strings.EqualFold(l.Name, name) })
		isResource := slices.ContainsFunc(f.Registry.Resources, func(r *accounting.Resource) bool {
			return strings.EqualFold(r.LicenseName(), name) || strings.EqualFold(r.Name, name)
		})
		f.check(key, true, isDeclared || isResource, NeedsName, fmt.Sprintf("the license %q, which does not exist", name))
	default:
		cause := NeedsName
		if f.ExpectsNodes {
			cause = NeedsNodes
		}
		_, isInstalled := f.Capacity.Get(tres)
		f.check(key, true, isInstalled || gres.IsAccelerator(name), cause, "a node that has "+tres)
	}
}
