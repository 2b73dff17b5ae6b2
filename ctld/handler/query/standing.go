package query

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api/slurm"
	"muster/job"
)

// manager is scontrol show assoc_mgr: users, associations and QOS with their limits and,
// in brackets, what counts for them. After the first four columns a row has the lines
// of its record.
func (t *tables) manager(now job.Time) {
	t.fields("kind account user qos")
	for _, u := range t.registry.Users {
		t.row("users", "", u.Name, "", fmt.Sprintf("UserName=%s() DefAccount=%s DefWckey=%s AdminLevel=%s", u.Name, u.Default, u.DefaultWCKey, u.Admin))
	}
	m := &manager{tables: t, names: t.tresNames(), now: now}
	for _, s := range accounting.SharesOf(t.registry, t.snap, &t.snap.Cluster().Policy.Priority) {
		t.row(append([]string{"assoc", s.Assoc.Account, s.Assoc.User, ""}, m.association(s)...)...)
	}
	for _, q := range t.registry.QOS {
		t.row(append([]string{"qos", "", "", q.Name}, m.qosRecord(q)...)...)
	}
}

// manager writes the records of one answer.
type manager struct {
	*tables
	names []string // of resources
	now   job.Time
}

func (m *manager) association(s *accounting.Share) []string {
	a := s.Assoc
	l := m.registry.Effective(a)
	use := m.held(a)
	who := ""
	parent := ""
	factor := 0.0
	if a.User != "" {
		who = a.User + "()"
		factor = float64(s.Factor) / float64(accounting.One)
	}
	if a.Parent != "" {
		parent = fmt.Sprintf("%s(%d)", a.Parent, slurm.AssociationNumber(a.Parent, "", ""))
	}
	norm := float64(0)
	normal := float64(0)
	effective := float64(0)
	if s.Norm != nil {
		norm, _ = s.Norm.Float64()
	}
	if s.Normal != nil {
		normal, _ = s.Normal.Float64()
	}
	if s.Effective != nil {
		effective, _ = s.Effective.Float64()
	}
	return slices.Concat([]string{
		fmt.Sprintf("ClusterName=%s Account=%s UserName=%s Partition=%s Priority=%s ID=%d", m.cluster, a.Account, who, a.Partition, cmp.Or(bound(a.Priority), "0"), slurm.AssociationNumber(a.Account, a.User, a.Partition)),
		fmt.Sprintf("SharesRaw/Norm/Level/Factor=%s/%.2f/%d/%.2f", shares(a), norm, m.levelShares(a), factor),
		fmt.Sprintf("UsageRaw/Norm/Efctv=%d.00/%.2f/%.2f", s.Used.Raw.Whole(), normal, effective),
		fmt.Sprintf("ParentAccount=%s Lineage=%s DefAssoc=%s", parent, lineage(m.registry, a), yesOrNo(a.User != "" && m.defaultAccount(a.User) == a.Account)),
	}, m.group(&l, &use, &s.Used), []string{
		fmt.Sprintf("MaxJobs=%s MaxJobsAccrue=%s MaxSubmitJobs=%s MaxWallPJ=%s", counted(l.MaxJobs, use.Jobs), counted(l.MaxJobsAccrue, use.Accruing), counted(l.MaxSubmit, use.Submitted), bound(l.MaxWall)),
		"MaxTRESPJ=" + m.limits(l.MaxTRES), "MaxTRESPN=" + m.limits(l.MaxTRESPerNode), "MaxTRESMinsPJ=" + m.limits(l.MaxTRESMins),
		"MinPrioThresh=" + bound(l.MinPrio), "Comment=(null)",
	})
}

func (m *manager) qosRecord(q *accounting.QOS) []string {
	l := &q.Limits
	use := m.snap.Use(accounting.UsageKey{Kind: accounting.HeldByQOS, QOS: q.Name})
	used := m.snap.Usage("", "", "", q.Name)
	lines := slices.Concat([]string{fmt.Sprintf("QOS=%s(%d)", q.Name, slurm.QOSNumber(q.Name)), fmt.Sprintf("UsageRaw=%d.000000", used.Raw.Whole())}, m.group(l, &use, used), []string{
		"MaxWallPJ=" + bound(l.MaxWall), "MaxTRESPJ=" + m.limits(l.MaxTRES), "MaxTRESPN=" + m.limits(l.MaxTRESPerNode), "MaxTRESMinsPJ=" + m.limits(l.MaxTRESMins),
		"MinPrioThresh=" + bound(l.MinPrio), "MinTRESPJ=" + m.limits(q.MinTRES), "PreemptMode=" + cmp.Or(strings.TrimPrefix(strings.ToUpper(q.PreemptText()), "CLUSTER"), "OFF"),
		"Priority=" + strconv.Itoa(int(q.Priority)), "Account Limits",
	})
	lines = append(lines, m.parts("PA", q, "Accounts", func(yield func(string, accounting.InUse)) {
		for _, a := range m.registry.Accounts {
			yield(a.Name, m.snap.Use(accounting.UsageKey{Kind: accounting.HeldByQOSAccount, QOS: q.Name, Account: a.Name}))
		}
	})...)
	return append(append(lines, "User Limits"), m.parts("PU", q, "Users", func(yield func(string, accounting.InUse)) {
		for _, u := range m.registry.Users {
			yield(u.Name, m.snap.Use(accounting.UsageKey{Kind: accounting.HeldByQOSUser, QOS: q.Name, User: u.Name}))
		}
	})...)
}

// parts lists those who have jobs in a QOS, with what limits each of them; lines that
// belong to the one before are indented.
func (m *manager) parts(suffix string, q *accounting.QOS, none string, each func(func(string, accounting.InUse))) []string {
	limit := &q.PerAccount
	if suffix == "PU" {
		limit = &q.PerUser
	}
	var lines []string
	each(func(name string, use accounting.InUse) {
		if use.Empty() {
			return
		}
		if suffix == "PU" {
			name += "()"
		}
		lines = append(lines, "  "+name, fmt.Sprintf("    MaxJobs%s=%s MaxJobsAccrue%s=%s MaxSubmitJobs%s=%s", suffix, orN(limit.Jobs, use.Jobs), suffix, orN(limit.JobsAccrue, use.Accruing), suffix, orN(limit.Submit, use.Submitted)),
			"    MaxTRES"+suffix+"="+m.counts(limit.TRES, use.Get), "    MaxTRESRunMins"+suffix+"="+m.counts(limit.TRESRunMins, m.left(&use)))
	})
	if lines == nil {
		return []string{"    No " + none}
	}
	return lines
}

// group are the lines of the limits on all jobs together.
func (m *manager) group(l *accounting.Limits, use *accounting.InUse, used *accounting.Usage) []string {
	return []string{
		fmt.Sprintf("GrpJobs=%s GrpJobsAccrue=%s", orN(l.GrpJobs, use.Jobs), orN(l.GrpJobsAccrue, use.Accruing)),
		fmt.Sprintf("GrpSubmitJobs=%s GrpWall=%s(%d.%02d)", orN(l.GrpSubmit, use.Submitted), cmp.Or(bound(l.GrpWall), "N"), used.Wall.Whole()/60, used.Wall.Whole()%60*100/60),
		"GrpTRES=" + m.counts(l.GrpTRES, use.Get),
		"GrpTRESMins=" + m.counts(l.GrpTRESMins, func(name string) uint64 { return used.Get(name).Whole() / 60 }),
		"GrpTRESRunMins=" + m.counts(l.GrpTRESRunMins, m.left(use)),
	}
}

// left is what running jobs have left to their time limits, in minutes.
func (m *manager) left(use *accounting.InUse) func(string) uint64 {
	return func(name string) uint64 { return use.LeftAt(name, m.now).Whole() / 60 }
}

// counts lists all resources with their limit and, in brackets, what counts for it.
func (m *manager) counts(limits accounting.Amounts, held func(string) uint64) string {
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

// limits lists the resources that are limited.
func (m *manager) limits(limits accounting.Amounts) string {
	var out []string
	for _, name := range m.names {
		if n, ok := limits.Get(name); ok {
			out = append(out, fmt.Sprintf("%s=%d", name, n))
		}
	}
	return strings.Join(out, ",")
}

// held is what the jobs of an association hold, of an account with all below it.
func (m *manager) held(a *accounting.Association) accounting.InUse {
	switch {
	case a.User == "":
		return m.registry.SumOf(m.snap, a.Account)
	case a.Partition != "":
		return m.snap.Use(accounting.UsageKey{Kind: accounting.HeldByPart, Account: a.Account, User: a.User, Partition: a.Partition})
	}
	return m.snap.Use(accounting.UsageKey{Kind: accounting.HeldByAssoc, Account: a.Account, User: a.User})
}

// levelShares is the sum of the shares of an association and those beside it.
func (m *manager) levelShares(a *accounting.Association) (sum uint32) {
	above := m.registry.Above(a)
	if above == nil {
		return 1
	}
	for _, b := range m.registry.Below(above.Account) {
		if b.Shares != accounting.SharesOfParent {
			sum += b.Shares
		}
	}
	return sum
}

// lineage is the way from the root to an association.
func lineage(b *accounting.Registry, a *accounting.Association) string {
	way := ""
	if a.User != "" {
		way = "0-" + a.User + "/"
		if a.Partition != "" {
			way += a.Partition + "/"
		}
		a = b.Assoc(a.Account, "", "")
	}
	for ; a != nil && a.Account != accounting.RootAccount; a = b.Above(a) {
		way = a.Account + "/" + way
	}
	return "/" + way
}

func (m *manager) defaultAccount(user string) string {
	if u := m.registry.User(user); u != nil {
		return u.Default
	}
	return ""
}

func yesOrNo(b bool) string {
	if b {
		return "Yes"
	}
	return "No"
}

// orN is a limit, or N for none, with what counts for it.
func orN(b accounting.Bound, n uint64) string { return fmt.Sprintf("%s(%d)", cmp.Or(bound(b), "N"), n) }

// counted is a limit with what counts for it; "" for none.
func counted(b accounting.Bound, n uint64) string {
	if b == 0 {
		return ""
	}
	return orN(b, n)
}
