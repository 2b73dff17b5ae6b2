package query

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/api/slurm"
	"muster/ctld/handler/dumpfile"
	"muster/ctld/readmodel"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/sched/priority"
	"muster/state"
)

// listTable serves sacctmgr show, sshare, sprio and muster quota. The response is a table of
// preformatted strings.
func listTable(ctx context.Context, core service.Core, r *service.Request, q *api.TableQuery) (*api.Table, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	t := &tableBuilder{snap: snap, registry: snap.Registry(), cluster: snap.Cluster().Name}
	switch q.Entity {
	case "account":
		t.accounts()
	case "user":
		t.users()
	case "assoc":
		t.assocs(t.registry.Effective)
	case "ownassoc":
		t.assocs(func(a *accounting.Association) *accounting.Association { return a })
	case "qos":
		t.qos()
	case "cluster":
		t.clusters(core)
	case "tres":
		t.tres()
	case "problem":
		t.problems()
	case "dump":
		if r.IsPrivate(snap, "users") || r.IsPrivate(snap, "accounts") {
			return nil, &api.Error{Kind: api.ErrDenied, Text: "account data is private on this cluster (PrivateData); only an operator may dump it"}
		}
		t.dump()
	case "share":
		t.shares()
	case "quota":
		t.quotas()
	case "priority":
		t.priorities(max(core.Now(), snap.Now()), r.Visibility(snap, "jobs"))
	case "manager":
		t.assocMgr(max(core.Now(), snap.Now()), r.Visibility(snap, assocMgrCategory(snap, r)))
	case "weight":
		t.weights()
	case "wckey":
		t.wckeys()
	case "transaction", "event", "reservation":
		if err := t.history(ctx, core, r, q); err != nil {
			return nil, err
		}
	default:
		return nil, api.Errorf(api.ErrInvalid, "unknown table %q", q.Entity)
	}
	if q.Deleted {
		if err := t.addDeletedRows(ctx, core, q.Entity); err != nil {
			return nil, err
		}
	}
	t.hidePrivateRows(q.Entity, r)
	return &t.out, nil
}

// hidePrivateRows applies PrivateData. It keeps only the caller's own rows and those of accounts
// that the caller belongs to or coordinates.
func (t *tableBuilder) hidePrivateRows(entity string, r *service.Request) {
	category := map[string]string{
		"account": "accounts", "problem": "accounts", "share": "usage", "quota": quotaCategory(t.snap, r),
		"user": "users", "assoc": "users", "ownassoc": "users", "manager": assocMgrCategory(t.snap, r), "wckey": "users",
	}[entity]
	if category == "" || !r.IsPrivate(t.snap, category) {
		return
	}
	vis := r.Visibility(t.snap, category)
	own := map[string]bool{}
	for _, a := range t.registry.UserAssocs(r.Caller.User) {
		own[a.Account] = true
	}
	user := slices.Index(t.out.Fields, "user")
	account := slices.Index(t.out.Fields, "account")
	t.out.Rows = slices.DeleteFunc(t.out.Rows, func(row api.TableRow) bool {
		if user >= 0 && row.Values[user] != "" {
			if account < 0 {
				return row.Values[user] != r.Caller.User
			}
			return !vis.CanSeeUsage(row.Values[account], row.Values[user])
		}
		return account >= 0 && !own[row.Values[account]] && !vis.CanSeeAccount(row.Values[account])
	})
}

// tableBuilder builds one api.Table. Each kind of table has a method that sets the columns and
// adds the rows.
type tableBuilder struct {
	snap     *state.Snapshot
	registry *accounting.Registry
	cluster  string
	out      api.Table
}

func (t *tableBuilder) setColumns(names string) { t.out.Fields = strings.Fields(names) }

func (t *tableBuilder) addRow(values ...string) {
	t.out.Rows = append(t.out.Rows, api.TableRow{Values: values})
}

func (t *tableBuilder) accounts() {
	t.setColumns("account descr org coord flags guaranteedtres")
	coordinators := t.coordinators()
	for _, a := range t.registry.Accounts {
		flags := map[bool]string{true: "UsersAreCoords"}[a.UsersAreCoords]
		guarantee := dumpfile.FormatTRESSorted(t.registry.Assoc(a.Name, "", "").GuaranteedTRES)
		t.addRow(a.Name, a.Description, a.Organization, strings.Join(coordinators[a.Name], ","), flags, guarantee)
	}
}

// coordinators returns each account's coordinators, including those inherited from its ancestors.
func (t *tableBuilder) coordinators() map[string][]string {
	out := make(map[string][]string)
	children := t.registry.Tree()
	coordinated := func(a *accounting.Account) bool { return len(a.Coordinators) > 0 || a.UsersAreCoords }
	var visit func(account string, above []string)
	visit = func(account string, above []string) {
		if a := t.registry.Account(account); a != nil && coordinated(a) {
			above = slices.Concat(above, t.registry.Coordinators(a))
			slices.Sort(above)
			above = slices.Compact(above)
		}
		out[account] = above
		for _, b := range children[account] {
			if b.User == "" {
				visit(b.Account, above)
			}
		}
	}
	if slices.ContainsFunc(t.registry.Accounts, coordinated) {
		visit(accounting.RootAccount, nil)
	}
	return out
}

func (t *tableBuilder) users() {
	t.setColumns("user defaccount adminlevel coord defwckey")
	accounts := make(map[string][]string)
	coordinators := t.coordinators()
	for _, a := range t.registry.Accounts {
		for _, user := range coordinators[a.Name] {
			accounts[user] = append(accounts[user], a.Name)
		}
	}
	for _, u := range t.registry.Users {
		t.addRow(u.Name, u.DefaultAccount, u.Admin.String(), strings.Join(accounts[u.Name], ","), u.DefaultWCKey)
	}
}

// walk visits the association tree depth-first: each account, then its users and sub-accounts.
func (t *tableBuilder) walk(visit func(*accounting.Association, int)) {
	children := t.registry.Tree()
	var descend func(a *accounting.Association, depth int)
	descend = func(a *accounting.Association, depth int) {
		visit(a, depth)
		if a.User != "" {
			return
		}
		for _, b := range children[a.Account] {
			descend(b, depth+1)
		}
	}
	if top := t.rootAssoc(); top != nil {
		descend(top, 0)
	}
}

func (t *tableBuilder) rootAssoc() *accounting.Association {
	return t.registry.Assoc(accounting.RootAccount, "", "")
}

// assocs lists all associations with the settings that resolve returns for them.
func (t *tableBuilder) assocs(resolve func(*accounting.Association) *accounting.Association) {
	t.setColumns(`cluster account user partition share priority
grpjobs grptres grpsubmit maxjobs maxtres maxsubmit maxwall
grptresmins grpwall maxtresmins grptresrunmins maxtrespernode
minprio grpjobsaccrue maxjobsaccrue flags qos defaultqos
depth parentname defaccount adminlevel defwckey lineage comment guaranteedtres`)
	t.walk(func(a *accounting.Association, depth int) {
		a = resolve(a)
		l := &a.Limits
		var def, admin, key string
		if u := t.registry.User(a.User); u != nil {
			def = u.DefaultAccount
			admin = u.Admin.String()
			key = u.DefaultWCKey
		}
		tres := dumpfile.FormatTRESSorted
		t.addRow(
			t.cluster, a.Account, a.User, a.Partition, formatShares(a), formatBound(a.Priority),
			formatBound(l.GrpJobs), tres(l.GrpTRES), formatBound(l.GrpSubmit),
			formatBound(l.MaxJobs), tres(l.MaxTRES), formatBound(l.MaxSubmit), formatWall(l.MaxWall),
			tres(l.GrpTRESMins), formatWall(l.GrpWall), tres(l.MaxTRESMins), tres(l.GrpTRESRunMins), tres(l.MaxTRESPerNode),
			formatBound(l.MinPrio), formatBound(l.GrpJobsAccrue), formatBound(l.MaxJobsAccrue), "None", strings.Join(a.QOS, ","), a.DefaultQOS,
			strconv.Itoa(depth), a.Parent, def, admin, key, lineage(t.registry, a), a.Comment, tres(a.GuaranteedTRES),
		)
	})
}

func (t *tableBuilder) qos() {
	t.setColumns(`name priority gracetime preemptmode preempt preemptexempttime usagefactor flags
grptres grpjobs grpsubmit maxtres maxwall
maxtrespu maxjobspu maxsubmitpu maxtrespa maxjobspa maxsubmitpa
mintres grptresmins grpwall maxtresmins grptresrunmins maxtrespernode
maxtresrunminspa maxtresrunminspu limitfactor minprio
grpjobsaccrue maxjobsaccruepa maxjobsaccruepu usagethreshold description`)
	tres := dumpfile.FormatTRESSorted
	for _, q := range t.registry.QOS {
		l := &q.Limits
		t.addRow(
			q.Name, strconv.Itoa(int(q.Priority)), formatDuration(uint64(q.GraceTime)), q.PreemptModeString(),
			strings.Join(q.Preempt, ","), formatExemptTime(q), formatUsageFactor(q), q.Flags.String(),
			tres(l.GrpTRES), formatBound(l.GrpJobs), formatBound(l.GrpSubmit), tres(l.MaxTRES), formatWall(l.MaxWall),
			tres(q.PerUser.TRES), formatBound(q.PerUser.Jobs), formatBound(q.PerUser.Submit),
			tres(q.PerAccount.TRES), formatBound(q.PerAccount.Jobs), formatBound(q.PerAccount.Submit),
			tres(q.MinTRES), tres(l.GrpTRESMins), formatWall(l.GrpWall),
			tres(l.MaxTRESMins), tres(l.GrpTRESRunMins), tres(l.MaxTRESPerNode),
			tres(q.PerAccount.TRESRunMins), tres(q.PerUser.TRESRunMins), formatFactor(q.LimitFactor), formatBound(l.MinPrio),
			formatBound(l.GrpJobsAccrue), formatBound(q.PerAccount.JobsAccrue), formatBound(q.PerUser.JobsAccrue),
			formatThreshold(q.UsageThreshold), q.Description,
		)
	}
}

// problems lists the accounts that have no users of their own, regardless of sub-accounts.
// sacctmgr adds the problems of users, because the controllers' name service may not know them.
func (t *tableBuilder) problems() {
	t.setColumns("cluster account user problem")
	children := t.registry.Tree()
	for _, a := range t.registry.Accounts {
		if !slices.ContainsFunc(children[a.Name], func(b *accounting.Association) bool { return b.User != "" }) {
			t.addRow(t.cluster, a.Name, "", "Account has no users")
		}
	}
}

// dump produces the output of sacctmgr dump, one row per line.
func (t *tableBuilder) dump() {
	t.setColumns("line")
	for _, l := range dumpfile.Lines(t.registry, t.cluster) {
		t.addRow(l.String())
	}
}

// formatUsageFactor formats a QOS's usage factor, which defaults to 1, with six decimals.
func formatUsageFactor(q *accounting.QOS) string {
	return cmp.Or(formatFactor(q.UsageFactor), "1.000000")
}

// formatFactor formats a value stored in thousandths with six decimals, or "" if it is unset.
func formatFactor(b accounting.Bound) string {
	n, ok := b.Get()
	if !ok {
		return ""
	}
	return fmt.Sprintf("%d.%03d000", n/1000, n%1000)
}

// formatThreshold formats a value stored in millionths, or "" if it is unset.
func formatThreshold(b accounting.Bound) string {
	n, ok := b.Get()
	if !ok {
		return ""
	}
	return fmt.Sprintf("%d.%06d", n/1_000_000, n%1_000_000)
}

func (t *tableBuilder) clusters(core service.Core) {
	t.setColumns("cluster controlhost controlport share qos defaultqos nodes nodecount tres")
	host, port := "", ""
	for _, c := range core.Controllers() {
		if c.Leader {
			host, port, _ = net.SplitHostPort(c.Address)
		}
	}
	top := t.rootAssoc()
	if top == nil {
		top = &accounting.Association{Shares: 1}
	}
	var names []string
	total := map[string]uint64{}
	for n := range t.snap.Nodes() {
		names = append(names, n.Name)
		for _, a := range state.NodeTRES(n) {
			total[a.Name] += a.Count
		}
	}
	total["billing"] = total["cpu"]
	var all []string
	for _, name := range slices.Sorted(slices.Values(trackedTRES(t.snap))) {
		unit := ""
		if name == "mem" {
			unit = "M"
		}
		all = append(all, name+"="+strconv.FormatUint(total[name], 10)+unit)
	}
	t.addRow(t.cluster, host, port, formatShares(top), strings.Join(t.registry.AllowedQOS(top), ","), top.DefaultQOS,
		hostlist.Compress(names), strconv.Itoa(len(names)), strings.Join(all, ","))
}

func (t *tableBuilder) tres() {
	t.setColumns("type name id")
	for i, full := range trackedTRES(t.snap) {
		family, kind, _ := strings.Cut(full, "/")
		id := i + 1
		if id > builtinTRES {
			id += 1000 - builtinTRES
		}
		t.addRow(family, kind, strconv.Itoa(id))
	}
}

// builtinTRES is the number of TRES that every cluster has.
const builtinTRES = 8

// trackedTRES lists the cluster's TRES: the built-in ones, then GRES and their types, then licenses.
func trackedTRES(snap *state.Snapshot) []string {
	names := []string{"cpu", "mem", "energy", "node", "billing", "fs/disk", "vmem", "pages"}
	var items gres.Spec
	for n := range snap.Nodes() {
		for _, it := range readmodel.Inventory(&n.GRES) {
			items = items.With(it.Name, it.Type, it.Count)
		}
	}
	for _, c := range slurm.GRESCounts(items) {
		names = append(names, "gres/"+c.Name)
	}
	for _, l := range snap.Cluster().Licenses {
		names = append(names, "license/"+l.Name)
	}
	return names
}

// priorities lists the priority factors of the eligible pending jobs that the caller may see, one
// row per job and partition (sprio).
func (t *tableBuilder) priorities(now job.Time, vis service.Visibility) {
	t.setColumns("jobid partition user account priority site age assoc fairshare jobsize partitionprio qosname qos nice nage nassoc nfairshare njobsize npartition nqos sluid cluster tres ntres")
	ranker := service.NewRanker(t.snap)
	if ranker == nil {
		return
	}
	for j := range t.snap.PendingJobs() {
		eligible := j.Times.Eligible != 0 && j.Times.Eligible <= now
		if !vis.CanSeeJob(j) || j.Hold.IsHeld() || !eligible {
			continue
		}
		for _, name := range j.Request.Partitions {
			t.addPriorityRow(j, name, ranker.Breakdown(j, name, t.snap.UsageAt()), ranker.Weights)
		}
	}
}

// addPriorityRow adds the sprio row for a job in one partition.
func (t *tableBuilder) addPriorityRow(j *job.Job, partitionName string, rank priority.Rank, w *partition.Priority) {
	f := rank.Factors
	part := func(factor uint64, weight uint32) string {
		return strconv.FormatUint(priority.Points(factor, weight), 10)
	}
	t.addRow(jobLabel(j), partitionName, j.Owner.User, j.Account, strconv.Itoa(int(rank.Priority)), strconv.Itoa(int(j.Request.SitePriority)),
		part(f.Age, w.Age), part(f.Assoc, w.Assoc), part(f.FairShare, w.FairShare), part(f.JobSize, w.JobSize), part(f.Partition, w.Partition),
		j.QOS, part(f.QOS, w.QOS), strconv.Itoa(int(j.Request.Nice)),
		formatPriorityFactor(f.Age), formatPriorityFactor(f.Assoc), formatPriorityFactor(f.FairShare),
		formatPriorityFactor(f.JobSize), formatPriorityFactor(f.Partition), formatPriorityFactor(f.QOS),
		strconv.FormatUint(j.SLUID, 10), t.snap.Cluster().Name, formatWeightedTRES(rank.TRES), formatNormalizedTRES(rank.TRES))
}

// jobLabel formats a job ID, as ARRAY_TASK for an array task.
func jobLabel(j *job.Job) string {
	if j.Array.JobID != 0 && j.Array.Task != job.NoTask {
		return fmt.Sprintf("%d_%d", j.Array.JobID, j.Array.Task)
	}
	return strconv.Itoa(int(j.ID))
}

// formatWeightedTRES formats each TRES's contribution to a job's priority.
func formatWeightedTRES(parts []priority.TRESTerm) string {
	var out []string
	for i := range parts {
		out = append(out, fmt.Sprintf("%s=%d", parts[i].Name, (parts[i].Thousandths()+500)/1000))
	}
	return strings.Join(out, ",")
}

// formatNormalizedTRES formats each TRES's priority factor before weighting.
func formatNormalizedTRES(parts []priority.TRESTerm) string {
	var out []string
	for i := range parts {
		n := parts[i].Hundredths()
		out = append(out, fmt.Sprintf("%s=%d.%02d", parts[i].Name, n/100, n%100))
	}
	return strings.Join(out, ",")
}

// formatPriorityFactor formats a fixed-point factor with seven decimals, as sprio does.
func formatPriorityFactor(n uint64) string {
	return fmt.Sprintf("%.7f", float64(n)/float64(priority.One))
}

func (t *tableBuilder) weights() {
	t.setColumns("site age assoc fairshare jobsize partitionprio qos tres")
	p := &t.snap.Cluster().Policy.Priority
	n := func(w uint32) string { return strconv.FormatUint(uint64(w), 10) }
	t.addRow("1", n(p.Age), n(p.Assoc), n(p.FairShare), n(p.JobSize), n(p.Partition), n(p.QOS), formatTRESWeights(p.TRES))
}

// formatTRESWeights formats PriorityWeightTRES.
func formatTRESWeights(list []partition.TRESWeight) string {
	var out []string
	for _, w := range list {
		text := strings.TrimRight(fmt.Sprintf("%d.%03d", w.Weight/1000, w.Weight%1000), "0")
		out = append(out, w.TRES+"="+strings.TrimSuffix(text, "."))
	}
	return strings.Join(out, ",")
}

func formatShares(a *accounting.Association) string {
	if a.Shares == accounting.SharesOfParent {
		return "parent"
	}
	return strconv.FormatUint(uint64(a.Shares), 10)
}

func formatBound(b accounting.Bound) string {
	if n, ok := b.Get(); ok {
		return strconv.FormatUint(n, 10)
	}
	return ""
}

// formatDuration formats seconds as [days-]HH:MM:SS.
func formatDuration(s uint64) string { return string(slurm.AppendDuration(nil, int64(s))) }

// formatExemptTime formats how long jobs of a QOS run before they may be preempted, or "" if it is
// unset.
func formatExemptTime(q *accounting.QOS) string {
	if n, ok := q.PreemptExemptTime.Get(); ok {
		return formatDuration(n)
	}
	return ""
}

func formatWall(b accounting.Bound) string {
	n, ok := b.Get()
	if !ok {
		return ""
	}
	return string(slurm.AppendLimit(nil, job.Minutes(n)))
}
