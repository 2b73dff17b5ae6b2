package query

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/slurm"
	"muster/slurm/dumpfile"
	"muster/state"
)

// listAccountingRecords serves sacctmgr show, sshare, sprio and muster quota.
func listAccountingRecords(ctx context.Context, core service.Core, r *service.Request, q *api.AccountingListQuery, send func(*api.AccountingList) error) error {
	snap := core.Snapshot()
	r.Index = snap.Index()
	t := &registryLister{core: core, request: r, query: q, snap: snap, registry: snap.Registry()}
	t.out.Cluster = snap.Cluster().Name
	if q.Kinds&api.ListDump != 0 && (r.IsPrivate(snap, "users") || r.IsPrivate(snap, "accounts")) {
		return &api.Error{Kind: api.ErrDenied, Text: "account data is private on this cluster (PrivateData); only an operator may dump it"}
	}
	if q.Kinds&api.ListImportedUsage != 0 && !r.IsOperator(snap) {
		return api.Denied("only an operator may list imported usage")
	}
	if q.Deleted {
		if err := t.findDeleted(ctx); err != nil {
			return err
		}
	}
	for kind, fill := range map[api.ListKinds]func(){ // order does not matter: each fills its own field
		api.ListAccounts: t.accounts, api.ListUsers: t.users, api.ListAssociations: t.associations, api.ListQOS: t.qos,
		api.ListClusters: t.clusters, api.ListTRES: t.tres, api.ListWCKeys: t.wckeys, api.ListEmptyAccounts: t.emptyAccounts,
		api.ListDump: t.dump, api.ListShares: t.shares, api.ListQuotas: t.quotas, api.ListPriorities: t.priorities,
		api.ListWeights: t.weights, api.ListManager: t.assocManager, api.ListQuotaJobs: t.quotaJobs,
		api.ListResources: t.resources, api.ListImportedUsage: t.importedUsage,
	} {
		if q.Kinds&kind != 0 {
			fill()
		}
	}
	if err := t.history(ctx); err != nil {
		return err
	}
	transactions, jobs, priorities := t.out.Transactions, t.out.QuotaJobs, t.out.Priorities
	t.out.Transactions, t.out.QuotaJobs, t.out.Priorities = nil, nil, nil
	if err := send(&t.out); err != nil {
		return err
	}
	for part := range slices.Chunk(priorities, priorityChunk) {
		if err := send(&api.AccountingList{Priorities: part}); err != nil {
			return err
		}
	}
	for part := range slices.Chunk(jobs, api.RecordsPerChunk(api.JobStanding)) {
		if err := send(&api.AccountingList{QuotaJobs: part}); err != nil {
			return err
		}
	}
	for part := range slices.Chunk(transactions, transactionChunk) {
		if err := send(&api.AccountingList{Transactions: part}); err != nil {
			return err
		}
	}
	return nil
}

// registryLister builds the response to one AccountingListQuery. Each part has a method that fills
// it in and applies PrivateData.
type registryLister struct {
	core     service.Core
	request  *service.Request
	query    *api.AccountingListQuery
	snap     *state.Snapshot
	registry *accounting.Registry
	deleted  []*accounting.Change // see findDeleted
	out      api.AccountingList
}

// visible returns a predicate that reports whether the caller may see a record under the first of
// the PrivateData categories that is in force. The record of a user is visible to that user and to
// the coordinators of account, and that of an account to its members and coordinators.
func (t *registryLister) visible(categories ...string) func(account, user string) bool {
	at := slices.IndexFunc(categories, func(c string) bool { return t.request.IsPrivate(t.snap, c) })
	if at < 0 {
		return func(string, string) bool { return true }
	}
	visibility := t.request.Visibility(t.snap, categories[at])
	own := map[string]bool{}
	for _, a := range t.registry.UserAssocs(t.request.Caller.User) {
		own[a.Account] = true
	}
	return func(account, user string) bool {
		if user != "" {
			return visibility.CanSeeUsage(account, user)
		}
		return own[account] || visibility.CanSeeAccount(account)
	}
}

func (t *registryLister) accounts() {
	var list []api.AccountRecord
	coordinators := t.coordinators()
	for _, a := range t.registry.Accounts {
		own := t.registry.Assoc(a.Name, "", "")
		record := api.AccountRecord{Account: *a, GuaranteedTRES: own.GuaranteedTRES, Groups: own.Groups, Budget: own.Limits.Budget, BudgetPeriod: own.Limits.BudgetPeriod}
		record.Coordinators = coordinators[a.Name]
		list = append(list, record)
	}
	for _, c := range t.deleted {
		if a := c.Account; a != nil {
			list = append(list, api.AccountRecord{Account: accounting.Account{Name: a.Name, Description: a.Description, Organization: a.Organization}, Deleted: true})
		}
	}
	slices.SortFunc(list, func(a, b api.AccountRecord) int { return strings.Compare(a.Name, b.Name) })
	isVisible := t.visible("accounts")
	t.out.Accounts = slices.DeleteFunc(list, func(a api.AccountRecord) bool { return !isVisible(a.Name, "") })
}

// coordinators returns each account's coordinators, including those inherited from its ancestors.
func (t *registryLister) coordinators() map[string][]string {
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

func (t *registryLister) users() {
	accounts := make(map[string][]string)
	coordinators := t.coordinators()
	for _, a := range t.registry.Accounts {
		for _, user := range coordinators[a.Name] {
			accounts[user] = append(accounts[user], a.Name)
		}
	}
	var list []api.UserRecord
	for _, u := range t.registry.Users {
		list = append(list, api.UserRecord{User: *u, Coordinates: accounts[u.Name]})
	}
	for _, c := range t.deleted {
		if u := c.User; u != nil { // its default account went with its associations
			list = append(list, api.UserRecord{User: accounting.User{Name: u.Name, Admin: u.Admin}, Deleted: true})
		}
	}
	slices.SortFunc(list, func(a, b api.UserRecord) int { return strings.Compare(a.Name, b.Name) })
	isVisible := t.visible("users")
	t.out.Users = slices.DeleteFunc(list, func(u api.UserRecord) bool { return !isVisible("", u.Name) })
}

// walk visits the association tree depth-first: each account, then its users and sub-accounts.
func (t *registryLister) walk(visit func(*accounting.Association, int)) {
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

func (t *registryLister) rootAssoc() *accounting.Association {
	return t.registry.Assoc(accounting.RootAccount, "", "")
}

func (t *registryLister) associations() {
	isVisible := t.visible("users")
	t.walk(func(a *accounting.Association, depth int) {
		if !isVisible(a.Account, a.User) {
			return
		}
		if !t.query.OwnLimits {
			a = t.registry.Effective(a)
		}
		t.out.Associations = append(t.out.Associations, t.association(a, depth))
	})
	for _, c := range t.deleted {
		if a := c.Assoc; a != nil && isVisible(a.Account, a.User) {
			t.out.Associations = append(t.out.Associations, api.AssociationRecord{Association: *a, Deleted: true})
		}
	}
}

func (t *registryLister) association(a *accounting.Association, depth int) api.AssociationRecord {
	record := api.AssociationRecord{Association: *a, Depth: uint32(depth), Lineage: lineage(t.registry.ForJobs(), a)}
	if u := t.registry.User(a.User); u != nil {
		record.DefaultAccount = u.DefaultAccount
		record.DefaultWCKey = u.DefaultWCKey
		record.Admin = u.Admin
	}
	return record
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

func (t *registryLister) qos() {
	for _, q := range t.registry.QOS {
		t.out.QOS = append(t.out.QOS, api.QOSRecord{QOS: *q})
	}
	for _, c := range t.deleted {
		if c.QOS != nil {
			t.out.QOS = append(t.out.QOS, api.QOSRecord{QOS: *c.QOS, Deleted: true})
		}
	}
	slices.SortFunc(t.out.QOS, func(a, b api.QOSRecord) int { return strings.Compare(a.Name, b.Name) })
}

func (t *registryLister) resources() {
	for _, r := range t.registry.Resources {
		t.out.Resources = append(t.out.Resources, *r)
	}
}

func (t *registryLister) importedUsage() {
	t.out.UsageAt = t.snap.UsageAt()
	t.out.UsageReset = t.snap.UsageResetAt()
	t.out.ImportedUsage = t.snap.ImportedUsage()
}

func (t *registryLister) wckeys() {
	isVisible := t.visible("users")
	for _, u := range t.registry.Users {
		for _, key := range u.WCKeys {
			if isVisible("", u.Name) {
				t.out.WCKeys = append(t.out.WCKeys, api.WCKeyRecord{Name: key, User: u.Name})
			}
		}
	}
	slices.SortStableFunc(t.out.WCKeys, func(a, b api.WCKeyRecord) int { return strings.Compare(a.Name, b.Name) })
}

// emptyAccounts lists the accounts that have no users of their own, regardless of sub-accounts.
// sacctmgr finds the problems of users itself, because the controllers' name service may not know them.
func (t *registryLister) emptyAccounts() {
	isVisible := t.visible("accounts")
	for _, a := range t.registry.Accounts {
		hasUsers := slices.ContainsFunc(t.registry.Children(a.Name), func(b *accounting.Association) bool { return b.User != "" })
		if !hasUsers && isVisible(a.Name, "") {
			t.out.EmptyAccounts = append(t.out.EmptyAccounts, a.Name)
		}
	}
}

func (t *registryLister) dump() {
	var text strings.Builder
	for _, l := range dumpfile.Lines(t.registry, t.out.Cluster) {
		text.WriteString(l.String() + "\n")
	}
	t.out.Dump = text.String()
}

func (t *registryLister) clusters() {
	record := api.ClusterRecord{Root: accounting.Association{Shares: 1}}
	for _, c := range t.core.Controllers() {
		if c.Leader {
			record.Host, record.Port = splitAddress(c.Address)
		}
	}
	if top := t.rootAssoc(); top != nil {
		record.Root = accounting.Association{Shares: top.Shares, QOS: t.registry.AllowedQOS(top), DefaultQOS: top.DefaultQOS}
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
	for _, name := range trackedTRES(t.snap) {
		record.TRES = record.TRES.With(name, total[name])
	}
	record.Nodes = hostlist.Compress(names)
	record.NodeCount = uint32(len(names))
	t.out.Clusters = []api.ClusterRecord{record}
}

// splitAddress returns the host and port of a controller. The port is 0 if the address has none.
func splitAddress(address string) (string, uint16) {
	host, text, err := net.SplitHostPort(address)
	port, portErr := strconv.ParseUint(text, 10, 16)
	if err != nil || portErr != nil {
		return address, 0
	}
	return host, uint16(port)
}

func (t *registryLister) tres() { t.out.TRES = trackedTRES(t.snap) }

// trackedTRES lists the cluster's TRES: the built-in ones, then GRES and their types, then licenses.
func trackedTRES(snap *state.Snapshot) []string {
	names := slurm.BuiltinTRES()
	var items gres.Spec
	for n := range snap.Nodes() {
		for _, it := range readmodel.Inventory(&n.GRES) {
			items = items.With(it.Name, it.Type, it.Count)
		}
	}
	for _, c := range slurm.GRESCounts(items) {
		names = append(names, "gres/"+c.Name)
	}
	for _, l := range snap.Licenses() {
		names = append(names, "license/"+l.Name)
	}
	return names
}

// nonzeroTRES returns the named TRES whose amount is not 0.
func nonzeroTRES(names []string, amount func(name string) uint64) (list accounting.TRESList) {
	for _, name := range names {
		if n := amount(name); n != 0 {
			list = list.With(name, n)
		}
	}
	return list
}

func (t *registryLister) weights() {
	policy := &t.snap.Cluster().Policy
	t.out.Weights = policy.Priority
	t.out.Weights.Shortness = policy.ShortnessWeight()
}
