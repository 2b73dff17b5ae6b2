package control

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/partition"
	"muster/slurm"
)

// assocMgrFilter selects the records that "scontrol show assoc_mgr" prints.
type assocMgrFilter struct{ accounts, users, qos, kinds []string }

// parseAssocMgrFilter parses the users=, accounts=, qos= and flags= arguments. It prints an error
// if one is invalid.
func parseAssocMgrFilter(in *cli.Invocation, args []string) (f assocMgrFilter, ok bool) {
	for _, w := range args {
		name, value, _ := strings.Cut(w, "=")
		if value == "" {
			fmt.Fprintf(in.Stderr, "No value given for option %s\n", w)
			return f, false
		}
		list := strings.Split(value, ",")
		switch {
		case abbreviates(name, "accounts", 1):
			f.accounts = list
		case abbreviates(name, "flags", 1):
			for _, kind := range []string{"users", "assoc", "qos"} {
				if strings.Contains(strings.ToLower(value), kind) {
					f.kinds = append(f.kinds, kind)
				}
			}
			if f.kinds == nil {
				fmt.Fprintf(in.Stderr, "invalid flag '%s', valid options are 'Assoc, QOS, and/or Users'\n", value)
				return f, false
			}
		case abbreviates(name, "qos", 1):
			f.qos = list
		case abbreviates(name, "users", 1):
			f.users = list
		default:
			fmt.Fprintf(in.Stderr, "invalid entity: %s for keyword:show assoc_mgr\n", w)
			return f, false
		}
	}
	return f, true
}

// showAssocMgr implements "scontrol show assoc_mgr [users=] [accounts=] [qos=] [flags=]". It lists
// users, associations and QOS with their limits and, in parentheses, the current usage.
func showAssocMgr(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	f, ok := parseAssocMgrFilter(in, args)
	if !ok {
		return 1
	}
	list, code := in.FetchAccounting(api.AccountingListQuery{Kinds: api.ListManager | api.ListTRES})
	if code != 0 {
		return code
	}
	all := &list.Manager
	m := &assocMgrFormatter{cluster: list.Cluster, tres: list.TRES, uids: lookupUIDs(all)}
	allows := func(list []string, value string) bool { return len(list) == 0 || slices.Contains(list, value) }
	var users, associations, qos [][]string
	for _, u := range all.Users {
		if allows(f.users, u.Name) {
			users = append(users, []string{fmt.Sprintf("UserName=%s DefAccount=%s DefWckey=%s AdminLevel=%s", m.user(u.Name), u.DefaultAccount, u.DefaultWCKey, u.Admin)})
		}
	}
	for i := range all.Associations {
		a := &all.Associations[i].Association
		isAccount := a.User == "" // as in Slurm, users= does not hide the associations of accounts
		if allows(f.accounts, a.Account) && (isAccount || allows(f.users, a.User)) {
			associations = append(associations, m.association(&all.Associations[i]))
		}
	}
	for i := range all.QOS {
		if allows(f.qos, all.QOS[i].QOS.Name) {
			qos = append(qos, m.qos(&all.QOS[i]))
		}
	}
	fmt.Fprintln(in.Stdout, "Current Association Manager state")
	gap, join := "\n", "\n    "
	if o.oneliner {
		gap = ""
		join = " "
	}
	for _, section := range []struct {
		kind, title, none string
		records           [][]string
	}{
		{"users", "User Records", "No users currently cached in Slurm.", users},
		{"assoc", "Association Records", "No associations currently cached in Slurm.", associations},
		{"qos", "QOS Records", "No QOS currently cached in Slurm.", qos},
	} {
		switch {
		case !allows(f.kinds, section.kind):
		case section.records == nil:
			fmt.Fprintf(in.Stdout, "%s%s\n%s", gap, section.none, gap)
		default:
			fmt.Fprintf(in.Stdout, "%s%s\n%s", gap, section.title, gap)
			for _, lines := range section.records {
				fmt.Fprintln(in.Stdout, strings.Join(lines, join))
			}
		}
	}
	return 0
}

// showAssocMgrUnfiltered adapts showAssocMgr to the signature of Entity.Show.
func showAssocMgrUnfiltered(in *cli.Invocation, o *ScontrolOptions, _ string) int {
	return showAssocMgr(in, o, nil)
}

// lookupUIDs returns the IDs of the users that this host's user database knows.
func lookupUIDs(m *api.AssocManager) map[string]string {
	names := map[string]bool{}
	for i := range m.Users {
		names[m.Users[i].Name] = true
	}
	for i := range m.Associations { // a coordinator sees those of other users
		names[m.Associations[i].Association.User] = true
	}
	uids := map[string]string{}
	for name, u := range cli.KnownUsers(slices.Collect(maps.Keys(names))) {
		uids[name] = strconv.FormatUint(uint64(u.UID), 10)
	}
	return uids
}

// assocMgrFormatter formats the records of scontrol show assoc_mgr as lists of lines.
type assocMgrFormatter struct {
	cluster string
	tres    []string
	uids    map[string]string
}

// user formats a user as name(uid). Unknown users get 4294967294.
func (m *assocMgrFormatter) user(name string) string {
	if name == "" {
		return ""
	}
	return name + "(" + cmp.Or(m.uids[name], "4294967294") + ")"
}

func (m *assocMgrFormatter) association(r *api.AssociationUse) []string {
	a, s, l, use := &r.Association, &r.Share, &r.Association.Limits, &r.Use
	parent := ""
	if a.Parent != "" {
		parent = fmt.Sprintf("%s(%d)", a.Parent, slurm.AssociationID(a.Parent, "", ""))
	}
	isDefault := "No"
	if a.IsDefault() {
		isDefault = "Yes"
	}
	ratio := func(r api.Ratio) string {
		if r == api.NoRatio {
			r = 0
		}
		return strconv.FormatFloat(r.Float(), 'f', 2, 64)
	}
	return slices.Concat([]string{
		fmt.Sprintf("ClusterName=%s Account=%s UserName=%s Partition=%s Priority=%s ID=%d", m.cluster, a.Account, m.user(a.User), a.Partition,
			cmp.Or(slurm.FormatBound(a.Priority), "0"), slurm.AssociationID(a.Account, a.User, a.Partition)),
		fmt.Sprintf("SharesRaw/Norm/Level/Factor=%s/%s/%d/%s", slurm.FormatShares(a.Shares), ratio(s.NormShares), r.LevelShares, ratio(s.FairShare)),
		fmt.Sprintf("UsageRaw/Norm/Efctv=%d.00/%s/%s", use.RawUsage, ratio(s.NormUsage), ratio(s.EffectiveUsage)),
		fmt.Sprintf("ParentAccount=%s Lineage=%s DefAssoc=%s", parent, a.Lineage, isDefault),
	}, m.groupLimits(l, use), []string{
		fmt.Sprintf("MaxJobs=%s MaxJobsAccrue=%s MaxSubmitJobs=%s MaxWallPJ=%s", limitOrEmpty(l.MaxJobs, use.Jobs),
			limitOrEmpty(l.MaxJobsAccrue, use.Accruing), limitOrEmpty(l.MaxSubmit, use.Submitted), slurm.FormatBound(l.MaxWall)),
	}, m.jobLimits(l), []string{"Comment=" + cmp.Or(a.Comment, "(null)")})
}

func (m *assocMgrFormatter) qos(r *api.QOSUse) []string {
	q := &r.QOS
	mode := "OFF"
	if q.PreemptMode != partition.PreemptUnset || q.Within || q.ByPriority {
		mode = strings.ToUpper(q.PreemptModeString())
	}
	return slices.Concat(
		[]string{fmt.Sprintf("QOS=%s(%d)", q.Name, slurm.QOSID(q.Name)), fmt.Sprintf("UsageRaw=%d.000000", r.Use.RawUsage)},
		m.groupLimits(&q.Limits, &r.Use), []string{"MaxWallPJ=" + slurm.FormatBound(q.Limits.MaxWall)}, m.jobLimits(&q.Limits),
		[]string{"MinTRESPJ=" + m.limits(q.MinTRES), "PreemptMode=" + mode, fmt.Sprint("Priority=", q.Priority)},
		m.memberLimits("Account", &q.PerAccount, r.Accounts, func(name string) string { return name }),
		m.memberLimits("User", &q.PerUser, r.Users, m.user),
	)
}

// memberLimits lists the members of a QOS that have jobs, each followed by indented lines with its
// limits. kind is "Account" or "User".
func (m *assocMgrFormatter) memberLimits(kind string, l *accounting.MemberLimits, members []api.GroupUse, label func(string) string) []string {
	lines := []string{kind + " Limits"}
	if len(members) == 0 {
		return append(lines, "    No "+kind+"s")
	}
	suffix := "P" + kind[:1]
	for _, use := range members {
		lines = append(lines, "  "+label(use.Name),
			fmt.Sprintf("    MaxJobs%[1]s=%[2]s MaxJobsAccrue%[1]s=%[3]s MaxSubmitJobs%[1]s=%[4]s", suffix,
				limitOrN(l.Jobs, use.Jobs), limitOrN(l.JobsAccrue, use.Accruing), limitOrN(l.Submit, use.Submitted)),
			"    MaxTRES"+suffix+"="+m.limitsWithUsage(l.TRES, use.Held),
			"    MaxTRESRunMins"+suffix+"="+m.limitsWithUsage(l.TRESRunMins, use.RunMinutes))
	}
	return lines
}

// groupLimits returns the lines for the Grp* limits.
func (m *assocMgrFormatter) groupLimits(l *accounting.Limits, use *api.GroupUse) []string {
	return []string{
		fmt.Sprintf("GrpJobs=%s GrpJobsAccrue=%s", limitOrN(l.GrpJobs, use.Jobs), limitOrN(l.GrpJobsAccrue, use.Accruing)),
		fmt.Sprintf("GrpSubmitJobs=%s GrpWall=%s(%d.%02d)", limitOrN(l.GrpSubmit, use.Submitted), cmp.Or(slurm.FormatBound(l.GrpWall), "N"),
			use.WallSeconds/60, use.WallSeconds%60*100/60),
		"GrpTRES=" + m.limitsWithUsage(l.GrpTRES, use.Held),
		"GrpTRESMins=" + m.limitsWithUsage(l.GrpTRESMins, use.UsedMinutes),
		"GrpTRESRunMins=" + m.limitsWithUsage(l.GrpTRESRunMins, use.RunMinutes),
	}
}

// jobLimits returns the lines for the limits on a single job.
func (m *assocMgrFormatter) jobLimits(l *accounting.Limits) []string {
	return []string{
		"MaxTRESPJ=" + m.limits(l.MaxTRES), "MaxTRESPN=" + m.limits(l.MaxTRESPerNode), "MaxTRESMinsPJ=" + m.limits(l.MaxTRESMins),
		"MinPrioThresh=" + slurm.FormatBound(l.MinPrio),
	}
}

// limitsWithUsage formats every TRES as name=limit(usage), with N for no limit.
func (m *assocMgrFormatter) limitsWithUsage(limits, usage accounting.TRESList) string {
	out := make([]string, len(m.tres))
	for i, name := range m.tres {
		var limit accounting.Bound
		if n, ok := limits.Get(name); ok {
			limit = accounting.AtMost(n)
		}
		used, _ := usage.Get(name)
		out[i] = name + "=" + limitOrN(limit, used)
	}
	return strings.Join(out, ",")
}

// limits formats the TRES that have a limit.
func (m *assocMgrFormatter) limits(limits accounting.TRESList) string {
	var out []string
	for _, name := range m.tres {
		if n, ok := limits.Get(name); ok {
			out = append(out, fmt.Sprintf("%s=%d", name, n))
		}
	}
	return strings.Join(out, ",")
}

// limitOrN formats a limit and its usage as limit(usage), with N for no limit.
func limitOrN(b accounting.Bound, n uint64) string {
	return fmt.Sprintf("%s(%d)", cmp.Or(slurm.FormatBound(b), "N"), n)
}

// limitOrEmpty is like limitOrN but returns "" if there is no limit.
func limitOrEmpty(b accounting.Bound, n uint64) string {
	if b == 0 {
		return ""
	}
	return limitOrN(b, n)
}
