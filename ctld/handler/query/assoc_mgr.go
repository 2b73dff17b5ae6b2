package query

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// assocMgr implements scontrol show assoc_mgr. It lists users, associations and QOS with their
// limits and, in parentheses, the current usage. The values after a row's first four columns are
// the lines of its record.
func (t *tableBuilder) assocMgr(now job.Time, vis service.Visibility) {
	t.setColumns("kind account user qos")
	for _, u := range t.registry.Users {
		t.addRow("users", "", u.Name, "", fmt.Sprintf("UserName=%s() DefAccount=%s DefWckey=%s AdminLevel=%s", u.Name, u.DefaultAccount, u.DefaultWCKey, u.Admin))
	}
	m := &assocMgrFormatter{snap: t.snap, registry: t.registry, cluster: t.cluster, names: trackedTRES(t.snap), now: now, visibility: vis}
	for _, s := range accounting.ComputeShares(t.registry, t.snap, t.snap, &t.snap.Cluster().Policy.Priority) {
		t.addRow(append([]string{"assoc", s.Assoc.Account, s.Assoc.User, ""}, m.assocRecord(s)...)...)
	}
	for _, q := range t.registry.QOS {
		t.addRow(append([]string{"qos", "", "", q.Name}, m.qosRecord(q)...)...)
	}
}

// assocMgrFormatter formats the records of scontrol show assoc_mgr.
type assocMgrFormatter struct {
	snap     *state.Snapshot
	registry *accounting.Registry
	cluster  string
	names    []string // TRES names
	now      job.Time

	visibility service.Visibility
}

// assocMgrCategory returns the PrivateData category that restricts scontrol show assoc_mgr, which
// shows both users and their usage.
func assocMgrCategory(snap *state.Snapshot, r *service.Request) string {
	if r.IsPrivate(snap, "usage") {
		return "usage"
	}
	return "users"
}

func (m *assocMgrFormatter) assocRecord(s *accounting.Share) []string {
	a := m.registry.Effective(s.Assoc)
	l := a.Limits
	use := m.inUse(a)
	user := ""
	parent := ""
	factor := 0.0
	if a.User != "" {
		user = a.User + "()"
		factor = float64(s.Factor) / float64(accounting.One)
	}
	if a.Parent != "" {
		parent = fmt.Sprintf("%s(%d)", a.Parent, slurm.AssociationID(a.Parent, "", ""))
	}
	norm := float64(0)
	normal := float64(0)
	effective := float64(0)
	if s.NormShares != nil {
		norm, _ = s.NormShares.Float64()
	}
	if s.NormUsage != nil {
		normal, _ = s.NormUsage.Float64()
	}
	if s.EffectiveUsage != nil {
		effective, _ = s.EffectiveUsage.Float64()
	}
	return slices.Concat([]string{
		fmt.Sprintf("ClusterName=%s Account=%s UserName=%s Partition=%s Priority=%s ID=%d", m.cluster, a.Account, user, a.Partition, cmp.Or(formatBound(a.Priority), "0"), slurm.AssociationID(a.Account, a.User, a.Partition)),
		fmt.Sprintf("SharesRaw/Norm/Level/Factor=%s/%.2f/%d/%.2f", formatShares(a), norm, m.levelShares(a), factor),
		fmt.Sprintf("UsageRaw/Norm/Efctv=%d.00/%.2f/%.2f", s.Usage.Raw.Seconds(), normal, effective),
		fmt.Sprintf("ParentAccount=%s Lineage=%s DefAssoc=%s", parent, lineage(m.registry, a), yesOrNo(a.User != "" && m.defaultAccount(a.User) == a.Account)),
	}, m.groupLimits(&l, &use, &s.Usage), []string{
		fmt.Sprintf("MaxJobs=%s MaxJobsAccrue=%s MaxSubmitJobs=%s MaxWallPJ=%s", limitOrEmpty(l.MaxJobs, use.Jobs), limitOrEmpty(l.MaxJobsAccrue, use.Accruing), limitOrEmpty(l.MaxSubmit, use.Submitted), formatBound(l.MaxWall)),
		"MaxTRESPJ=" + m.formatLimits(l.MaxTRES), "MaxTRESPN=" + m.formatLimits(l.MaxTRESPerNode), "MaxTRESMinsPJ=" + m.formatLimits(l.MaxTRESMins),
		"MinPrioThresh=" + formatBound(l.MinPrio), "Comment=" + cmp.Or(a.Comment, "(null)"),
	})
}

func (m *assocMgrFormatter) qosRecord(q *accounting.QOS) []string {
	l := &q.Limits
	use := m.snap.InUse(accounting.UsageKey{Kind: accounting.HeldByQOS, QOS: q.Name})
	used := m.snap.Usage("", "", "", q.Name)
	lines := slices.Concat([]string{fmt.Sprintf("QOS=%s(%d)", q.Name, slurm.QOSID(q.Name)), fmt.Sprintf("UsageRaw=%d.000000", used.Raw.Seconds())}, m.groupLimits(l, &use, used), []string{
		"MaxWallPJ=" + formatBound(l.MaxWall), "MaxTRESPJ=" + m.formatLimits(l.MaxTRES), "MaxTRESPN=" + m.formatLimits(l.MaxTRESPerNode), "MaxTRESMinsPJ=" + m.formatLimits(l.MaxTRESMins),
		"MinPrioThresh=" + formatBound(l.MinPrio), "MinTRESPJ=" + m.formatLimits(q.MinTRES), "PreemptMode=" + cmp.Or(strings.TrimPrefix(strings.ToUpper(q.PreemptModeString()), "CLUSTER"), "OFF"),
		"Priority=" + strconv.Itoa(int(q.Priority)), "Account Limits",
	})
	lines = append(lines, m.perEntityLimits("PA", q, "Accounts", func(yield func(string, accounting.InUse)) {
		for _, a := range m.registry.Accounts {
			if m.visibility.CanSeeAccount(a.Name) {
				yield(a.Name, m.snap.InUse(accounting.UsageKey{Kind: accounting.HeldByQOSAccount, QOS: q.Name, Account: a.Name}))
			}
		}
	})...)
	return append(append(lines, "User Limits"), m.perEntityLimits("PU", q, "Users", func(yield func(string, accounting.InUse)) {
		for _, u := range m.registry.Users {
			if m.visibility.CanSeeUsage("", u.Name) {
				yield(u.Name, m.snap.InUse(accounting.UsageKey{Kind: accounting.HeldByQOSUser, QOS: q.Name, User: u.Name}))
			}
		}
	})...)
}

// perEntityLimits lists the accounts (suffix "PA") or users ("PU") that have jobs in a QOS, each
// followed by indented lines with its limits.
func (m *assocMgrFormatter) perEntityLimits(suffix string, q *accounting.QOS, none string, each func(func(string, accounting.InUse))) []string {
	limit := &q.PerAccount
	if suffix == "PU" {
		limit = &q.PerUser
	}
	var lines []string
	each(func(name string, use accounting.InUse) {
		if use.IsEmpty() {
			return
		}
		if suffix == "PU" {
			name += "()"
		}
		lines = append(lines, "  "+name, fmt.Sprintf("    MaxJobs%s=%s MaxJobsAccrue%s=%s MaxSubmitJobs%s=%s", suffix, limitOrN(limit.Jobs, use.Jobs), suffix, limitOrN(limit.JobsAccrue, use.Accruing), suffix, limitOrN(limit.Submit, use.Submitted)),
			"    MaxTRES"+suffix+"="+m.formatLimitsWithUsage(limit.TRES, use.Get), "    MaxTRESRunMins"+suffix+"="+m.formatLimitsWithUsage(limit.TRESRunMins, m.remainingMinutes(&use)))
	})
	if lines == nil {
		return []string{"    No " + none}
	}
	return lines
}

// groupLimits returns the lines for the Grp* limits.
func (m *assocMgrFormatter) groupLimits(l *accounting.Limits, use *accounting.InUse, used *accounting.Usage) []string {
	return []string{
		fmt.Sprintf("GrpJobs=%s GrpJobsAccrue=%s", limitOrN(l.GrpJobs, use.Jobs), limitOrN(l.GrpJobsAccrue, use.Accruing)),
		fmt.Sprintf("GrpSubmitJobs=%s GrpWall=%s(%d.%02d)", limitOrN(l.GrpSubmit, use.Submitted), cmp.Or(formatBound(l.GrpWall), "N"), used.Wall.Seconds()/60, used.Wall.Seconds()%60*100/60),
		"GrpTRES=" + m.formatLimitsWithUsage(l.GrpTRES, use.Get),
		"GrpTRESMins=" + m.formatLimitsWithUsage(l.GrpTRESMins, func(name string) uint64 { return used.Get(name).Seconds() / 60 }),
		"GrpTRESRunMins=" + m.formatLimitsWithUsage(l.GrpTRESRunMins, m.remainingMinutes(use)),
	}
}

// remainingMinutes returns a function that gives, per TRES, the TRES-minutes left until running
// jobs reach their time limits.
func (m *assocMgrFormatter) remainingMinutes(use *accounting.InUse) func(string) uint64 {
	return func(name string) uint64 { return use.RemainingAt(name, m.now).Seconds() / 60 }
}

// formatLimitsWithUsage formats every TRES as name=limit(usage), with N for no limit.
func (m *assocMgrFormatter) formatLimitsWithUsage(limits accounting.TRESList, held func(string) uint64) string {
	out := make([]string, len(m.names))
	for i, name := range m.names {
		limit := "N"
		if n, ok := limits.Get(name); ok {
			limit = strconv.FormatUint(n, 10)
		}
		out[i] = fmt.Sprintf("%s=%s(%d)", name, limit, held(name))
	}
	return strings.Join(out, ",")
}

// formatLimits formats the TRES that have a limit.
func (m *assocMgrFormatter) formatLimits(limits accounting.TRESList) string {
	var out []string
	for _, name := range m.names {
		if n, ok := limits.Get(name); ok {
			out = append(out, fmt.Sprintf("%s=%d", name, n))
		}
	}
	return strings.Join(out, ",")
}

// inUse returns the resources held by an association's jobs. For an account it includes all
// descendants.
func (m *assocMgrFormatter) inUse(a *accounting.Association) accounting.InUse {
	switch {
	case a.User == "":
		return m.registry.SubtreeInUse(m.snap, a.Account)
	case a.Partition != "":
		return m.snap.InUse(accounting.UsageKey{Kind: accounting.HeldByPartition, Account: a.Account, User: a.User, Partition: a.Partition})
	}
	return m.snap.InUse(accounting.UsageKey{Kind: accounting.HeldByAssoc, Account: a.Account, User: a.User})
}

// levelShares returns the total shares of an association and its siblings.
func (m *assocMgrFormatter) levelShares(a *accounting.Association) (sum uint32) {
	above := m.registry.ParentAssoc(a)
	if above == nil {
		return 1
	}
	for _, b := range m.registry.Children(above.Account) {
		if b.Shares != accounting.SharesOfParent {
			sum += b.Shares
		}
	}
	return sum
}

// lineage returns the path from the root account to an association, in Slurm's format.
func lineage(registry *accounting.Registry, a *accounting.Association) string {
	path := ""
	if a.User != "" {
		path = "0-" + a.User + "/"
		if a.Partition != "" {
			path += a.Partition + "/"
		}
		a = registry.Assoc(a.Account, "", "")
	}
	for ; a != nil && a.Account != accounting.RootAccount; a = registry.ParentAssoc(a) {
		path = a.Account + "/" + path
	}
	return "/" + path
}

func (m *assocMgrFormatter) defaultAccount(user string) string {
	if u := m.registry.User(user); u != nil {
		return u.DefaultAccount
	}
	return ""
}

func yesOrNo(b bool) string {
	if b {
		return "Yes"
	}
	return "No"
}

// limitOrN formats a limit and its usage as limit(usage), with N for no limit.
func limitOrN(b accounting.Bound, n uint64) string {
	return fmt.Sprintf("%s(%d)", cmp.Or(formatBound(b), "N"), n)
}

// limitOrEmpty is like limitOrN but returns "" if there is no limit.
func limitOrEmpty(b accounting.Bound, n uint64) string {
	if b == 0 {
		return ""
	}
	return limitOrN(b, n)
}
