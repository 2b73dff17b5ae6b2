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
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/sched/priority"
	"muster/state"
)

// bookList answers sacctmgr show, sshare and sprio: tables of texts.
func bookList(ctx context.Context, core service.Core, r *service.Request) error {
	var q api.TableQuery
	if err := r.Decode(&q); err != nil {
		return err
	}
	snap := core.Snapshot()
	r.Index = snap.Index()
	t := &tables{snap: snap, registry: snap.Registry(), cluster: snap.Cluster().Name}
	switch q.Entity {
	case "account":
		t.accounts()
	case "user":
		t.users()
	case "assoc":
		t.assocs(func(a *accounting.Association) (accounting.Limits, []string) {
			return t.registry.Effective(a), t.registry.Allowed(a)
		})
	case "ownassoc":
		t.assocs(func(a *accounting.Association) (accounting.Limits, []string) {
			if a.Parent == "" && a.User == "" {
				return a.Limits, t.registry.Allowed(a)
			}
			return a.Limits, a.QOS
		})
	case "qos":
		t.qos()
	case "cluster":
		t.clusters(core)
	case "tres":
		t.tres()
	case "problem":
		t.problems()
	case "dump":
		if keptFrom(snap, r, "users") || keptFrom(snap, r, "accounts") {
			return &api.Error{Kind: api.ErrDenied, Text: "the accounts are private here (PrivateData): only an operator may dump them"}
		}
		t.dump()
	case "share":
		t.shares()
	case "priority":
		t.priorities(max(core.Now(), snap.Now()), sightOf(snap, r, "jobs"))
	case "manager":
		t.manager(max(core.Now(), snap.Now()))
	case "weight":
		t.weights()
	case "wckey":
		t.wckeys()
	case "transaction", "event", "reservation":
		if err := t.happened(ctx, core, r, &q); err != nil {
			return err
		}
	default:
		return api.Errorf(api.ErrInvalid, "there is no table %q", q.Entity)
	}
	if q.Deleted {
		if err := t.deleted(ctx, core, q.Entity); err != nil {
			return err
		}
	}
	t.hide(q.Entity, r)
	return r.Answer(&t.out)
}

// hide leaves a user his own rows, and those of accounts that he coordinates, where PrivateData keeps those of others from him.
func (t *tables) hide(entity string, r *service.Request) {
	word := map[string]string{"account": "accounts", "problem": "accounts", "user": "users", "assoc": "users", "ownassoc": "users", "manager": "users", "share": "usage", "wckey": "users"}[entity]
	if word == "" || !keptFrom(t.snap, r, word) {
		return
	}
	sees := sightOf(t.snap, r, word)
	own := map[string]bool{}
	for _, a := range t.registry.OfUser(r.Caller.User) {
		own[a.Account] = true
	}
	user := slices.Index(t.out.Fields, "user")
	account := slices.Index(t.out.Fields, "account")
	t.out.Rows = slices.DeleteFunc(t.out.Rows, func(row api.TableRow) bool {
		if user >= 0 && row.Values[user] != "" {
			return account < 0 && row.Values[user] != r.Caller.User || account >= 0 && !sees.use(row.Values[account], row.Values[user])
		}
		return account >= 0 && !own[row.Values[account]] && !sees.accounts[row.Values[account]]
	})
}

// tables makes one table.
type tables struct {
	snap     *state.Snapshot
	registry *accounting.Registry
	cluster  string
	out      api.Table
}

func (t *tables) fields(names string) { t.out.Fields = strings.Fields(names) }

func (t *tables) row(values ...string) {
	t.out.Rows = append(t.out.Rows, api.TableRow{Values: values})
}

func (t *tables) accounts() {
	t.fields("account descr org coord flags")
	by := t.coordinators()
	for _, a := range t.registry.Accounts {
		t.row(a.Name, a.Description, a.Organization, strings.Join(by[a.Name], ","), map[bool]string{true: "UsersAreCoords"}[a.UsersCoordinate])
	}
}

// coordinators lists, by account, who coordinates it or one above it.
func (t *tables) coordinators() map[string][]string {
	out := make(map[string][]string)
	below := t.registry.Tree()
	coordinated := func(a *accounting.Account) bool { return len(a.Coordinators) > 0 || a.UsersCoordinate }
	var visit func(account string, above []string)
	visit = func(account string, above []string) {
		if a := t.registry.Account(account); a != nil && coordinated(a) {
			above = slices.Concat(above, t.registry.CoordinatorsOf(a))
			slices.Sort(above)
			above = slices.Compact(above)
		}
		out[account] = above
		for _, b := range below[account] {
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

func (t *tables) users() {
	t.fields("user defaccount adminlevel coord defwckey")
	accounts := make(map[string][]string)
	by := t.coordinators()
	for _, a := range t.registry.Accounts {
		for _, user := range by[a.Name] {
			accounts[user] = append(accounts[user], a.Name)
		}
	}
	for _, u := range t.registry.Users {
		t.row(u.Name, u.Default, u.Admin.String(), strings.Join(accounts[u.Name], ","), u.DefaultWCKey)
	}
}

// walk visits the tree from the top: an account, its users, what is below it.
func (t *tables) walk(visit func(*accounting.Association, int)) {
	below := t.registry.Tree()
	var from func(a *accounting.Association, depth int)
	from = func(a *accounting.Association, depth int) {
		visit(a, depth)
		if a.User != "" {
			return
		}
		for _, b := range below[a.Account] {
			from(b, depth+1)
		}
	}
	if top := t.top(); top != nil {
		from(top, 0)
	}
}

func (t *tables) top() *accounting.Association {
	return t.registry.Assoc(accounting.RootAccount, "", "")
}

// assocs lists associations with their limits.
func (t *tables) assocs(has func(*accounting.Association) (accounting.Limits, []string)) {
	t.fields("cluster account user partition share priority grpjobs grptres grpsubmit maxjobs maxtres maxsubmit maxwall grptresmins grpwall maxtresmins grptresrunmins maxtrespernode minprio grpjobsaccrue maxjobsaccrue flags qos defaultqos depth parentname defaccount adminlevel defwckey lineage")
	t.walk(func(a *accounting.Association, depth int) {
		l, qos := has(a)
		def := ""
		admin := ""
		key := ""
		if u := t.registry.User(a.User); u != nil {
			def = u.Default
			admin = u.Admin.String()
			key = u.DefaultWCKey
		}
		t.row(t.cluster, a.Account, a.User, a.Partition, shares(a), bound(a.Priority), bound(l.GrpJobs), dumpfile.Sorted(l.GrpTRES), bound(l.GrpSubmit),
			bound(l.MaxJobs), dumpfile.Sorted(l.MaxTRES), bound(l.MaxSubmit), wall(l.MaxWall), dumpfile.Sorted(l.GrpTRESMins), wall(l.GrpWall), dumpfile.Sorted(l.MaxTRESMins), dumpfile.Sorted(l.GrpTRESRunMins), dumpfile.Sorted(l.MaxTRESPerNode), bound(l.MinPrio), bound(l.GrpJobsAccrue), bound(l.MaxJobsAccrue), "None", strings.Join(qos, ","), a.Default, strconv.Itoa(depth), a.Parent, def, admin, key, lineage(t.registry, a))
	})
}

func (t *tables) qos() {
	t.fields("name priority gracetime preemptmode preempt preemptexempttime usagefactor flags grptres grpjobs grpsubmit maxtres maxwall maxtrespu maxjobspu maxsubmitpu maxtrespa maxjobspa maxsubmitpa mintres grptresmins grpwall maxtresmins grptresrunmins maxtrespernode maxtresrunminspa maxtresrunminspu limitfactor minprio grpjobsaccrue maxjobsaccruepa maxjobsaccruepu usagethreshold description")
	for _, q := range t.registry.QOS {
		l := &q.Limits
		t.row(q.Name, strconv.Itoa(int(q.Priority)), clock(uint64(q.GraceTime)), q.PreemptText(), strings.Join(q.Preempt, ","), exempt(q), usageFactor(q), q.Flags.String(), dumpfile.Sorted(l.GrpTRES), bound(l.GrpJobs), bound(l.GrpSubmit), dumpfile.Sorted(l.MaxTRES), wall(l.MaxWall),
			dumpfile.Sorted(q.PerUser.TRES), bound(q.PerUser.Jobs), bound(q.PerUser.Submit), dumpfile.Sorted(q.PerAccount.TRES), bound(q.PerAccount.Jobs), bound(q.PerAccount.Submit), dumpfile.Sorted(q.MinTRES), dumpfile.Sorted(l.GrpTRESMins), wall(l.GrpWall), dumpfile.Sorted(l.MaxTRESMins), dumpfile.Sorted(l.GrpTRESRunMins), dumpfile.Sorted(l.MaxTRESPerNode),
			dumpfile.Sorted(q.PerAccount.TRESRunMins), dumpfile.Sorted(q.PerUser.TRESRunMins), factor(q.LimitFactor), bound(l.MinPrio), bound(l.GrpJobsAccrue), bound(q.PerAccount.JobsAccrue), bound(q.PerUser.JobsAccrue), threshold(q.UsageThreshold), q.Description)
	}
}

// problems are the accounts that no user is in, whatever is below them. That the
// controllers' name service does not know a user is no problem: agents tell who calls.
func (t *tables) problems() {
	t.fields("cluster account user problem")
	below := t.registry.Tree()
	for _, a := range t.registry.Accounts {
		if !slices.ContainsFunc(below[a.Name], func(b *accounting.Association) bool { return b.User != "" }) {
			t.row(t.cluster, a.Name, "", "Account has no users")
		}
	}
}

// dump is the file of sacctmgr dump, a row for each line.
func (t *tables) dump() {
	t.fields("line")
	for _, l := range dumpfile.Lines(t.registry, t.cluster) {
		t.row(l.String())
	}
}

// usageFactor is the factor with six decimals.
func usageFactor(q *accounting.QOS) string {
	return cmp.Or(factor(q.UsageFactor), "1.000000")
}

// factor prints thousandths with six decimals.
func factor(b accounting.Bound) string {
	n, ok := b.Get()
	if !ok {
		return ""
	}
	return fmt.Sprintf("%d.%03d000", n/1000, n%1000)
}

// threshold prints millionths.
func threshold(b accounting.Bound) string {
	n, ok := b.Get()
	if !ok {
		return ""
	}
	return fmt.Sprintf("%d.%06d", n/1_000_000, n%1_000_000)
}

func (t *tables) clusters(core service.Core) {
	t.fields("cluster controlhost controlport share qos defaultqos nodes nodecount tres")
	host, port := "", ""
	for _, c := range core.Controllers() {
		if c.Leader {
			host, port, _ = net.SplitHostPort(c.Address)
		}
	}
	top := t.top()
	if top == nil {
		top = &accounting.Association{Shares: 1}
	}
	var names []string
	has := map[string]uint64{}
	for n := range t.snap.Nodes() {
		names = append(names, n.Name)
		for _, a := range state.NodeHas(n) {
			has[a.Name] += a.Count
		}
	}
	has["billing"] = has["cpu"]
	var all []string
	for _, name := range slices.Sorted(slices.Values(t.tresNames())) {
		unit := ""
		if name == "mem" {
			unit = "M"
		}
		all = append(all, name+"="+strconv.FormatUint(has[name], 10)+unit)
	}
	t.row(t.cluster, host, port, shares(top), strings.Join(t.registry.Allowed(top), ","), top.Default, hostlist.Compress(names), strconv.Itoa(len(names)), strings.Join(all, ","))
}

func (t *tables) tres() {
	t.fields("type name id")
	for i, full := range t.tresNames() {
		family, kind, _ := strings.Cut(full, "/")
		id := i + 1
		if id > builtinTRES {
			id += 1000 - builtinTRES
		}
		t.row(family, kind, strconv.Itoa(id))
	}
}

// builtinTRES is how many resources every cluster has.
const builtinTRES = 8

// tresNames lists the resources of the cluster: those of every cluster, then devices
// and licences by name.
func (t *tables) tresNames() []string {
	names := []string{"cpu", "mem", "energy", "node", "billing", "fs/disk", "vmem", "pages"}
	var kinds []string
	for n := range t.snap.Nodes() {
		for _, d := range n.Gres.Devices {
			kinds = append(kinds, "gres/"+d.Name)
		}
		for _, c := range n.Gres.Counts {
			kinds = append(kinds, "gres/"+c.Name)
		}
	}
	slices.Sort(kinds)
	names = append(names, slices.Compact(kinds)...)
	for _, l := range t.snap.Cluster().Licenses {
		names = append(names, "license/"+l.Name)
	}
	return names
}

// priorities are the waiting jobs with the parts of their priority, of one user
// or, below 0, of all.
func (t *tables) priorities(now job.Time, sees *sight) {
	t.fields("jobid partition user account priority site age assoc fairshare jobsize partitionprio qosname qos nice nage nassoc nfairshare njobsize npartition nqos sluid cluster tres ntres")
	ranker := service.Ranker(t.snap)
	if ranker == nil {
		return
	}
	for j := range t.snap.Waiting() {
		if !sees.job(j) || j.Held.Is() || j.Times.Eligible == 0 || j.Times.Eligible > now {
			continue
		}
		for _, name := range j.Request.Partitions {
			t.priority(j, name, ranker.Standing(j, name, t.snap.UsageAt()), ranker.Weights)
		}
	}
}

// priority adds the row of a job in one partition.
func (t *tables) priority(j *job.Job, in string, rank priority.Rank, w *partition.Priority) {
	f := rank.Factors
	part := func(factor uint64, weight uint32) string {
		return strconv.FormatUint(priority.Points(factor, weight), 10)
	}
	t.row(jobLabel(j), in, j.Owner.User, j.Account, strconv.Itoa(int(rank.Priority)), strconv.Itoa(int(j.Request.SitePriority)),
		part(f.Age, w.Age), part(f.Assoc, w.Assoc), part(f.FairShare, w.FairShare), part(f.JobSize, w.JobSize), part(f.Partition, w.Partition),
		j.QOS, part(f.QOS, w.QOS), strconv.Itoa(int(j.Request.Nice)),
		decimal(f.Age), decimal(f.Assoc), decimal(f.FairShare), decimal(f.JobSize), decimal(f.Partition), decimal(f.QOS),
		strconv.FormatUint(j.SLUID, 10), t.snap.Cluster().Name, weighted(rank.TRES), shareOfTRES(rank.TRES))
}

// jobLabel is the job's number, with the task for one of an array.
func jobLabel(j *job.Job) string {
	if j.Array.JobID != 0 && j.Array.Task != job.NoTask {
		return fmt.Sprintf("%d_%d", j.Array.JobID, j.Array.Task)
	}
	return strconv.Itoa(int(j.ID))
}

// weighted lists what each resource adds to a priority.
func weighted(parts []priority.TRESPart) string {
	var out []string
	for i := range parts {
		out = append(out, fmt.Sprintf("%s=%d", parts[i].Name, (parts[i].Thousandths()+500)/1000))
	}
	return strings.Join(out, ",")
}

// shareOfTRES lists the same without the weights.
func shareOfTRES(parts []priority.TRESPart) string {
	var out []string
	for i := range parts {
		n := parts[i].Hundredths()
		out = append(out, fmt.Sprintf("%s=%d.%02d", parts[i].Name, n/100, n%100))
	}
	return strings.Join(out, ",")
}

// decimal is a factor with seven decimals, as sprio prints it.
func decimal(n uint64) string { return fmt.Sprintf("%.7f", float64(n)/float64(priority.One)) }

func (t *tables) weights() {
	t.fields("site age assoc fairshare jobsize partitionprio qos tres")
	p := &t.snap.Cluster().Policy.Priority
	n := func(w uint32) string { return strconv.FormatUint(uint64(w), 10) }
	t.row("1", n(p.Age), n(p.Assoc), n(p.FairShare), n(p.JobSize), n(p.Partition), n(p.QOS), tresWeights(p.TRES))
}

// tresWeights prints PriorityWeightTRES.
func tresWeights(list []partition.TRESWeight) string {
	var out []string
	for _, w := range list {
		text := strings.TrimRight(fmt.Sprintf("%d.%03d", w.Weight/1000, w.Weight%1000), "0")
		out = append(out, w.TRES+"="+strings.TrimSuffix(text, "."))
	}
	return strings.Join(out, ",")
}

func shares(a *accounting.Association) string {
	if a.Shares == accounting.SharesOfParent {
		return "parent"
	}
	return strconv.FormatUint(uint64(a.Shares), 10)
}

func bound(b accounting.Bound) string {
	if n, ok := b.Get(); ok {
		return strconv.FormatUint(n, 10)
	}
	return ""
}

// clock prints seconds as hours, minutes and seconds.
func clock(s uint64) string { return string(slurm.AppendSpan(nil, int64(s))) }

// exempt prints the time that jobs of a QOS run before they may be preempted.
func exempt(q *accounting.QOS) string {
	if n, ok := q.Exempt.Get(); ok {
		return clock(n)
	}
	return ""
}

func wall(b accounting.Bound) string {
	n, ok := b.Get()
	if !ok {
		return ""
	}
	return string(slurm.AppendLimit(nil, job.Minutes(n)))
}
