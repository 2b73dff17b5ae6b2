package accounts

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/slurm"
)

// usageRow is the usage of one combination of account, user, wckey, QOS and partition.
type usageRow struct {
	account, user, wckey, qos string
	partition                 string            // set only for a partition-specific association
	used                      map[string]uint64 // seconds by resource
}

// aggregate sums the usage records that pass the report's filters, grouped by key. It drops groups
// without usage and sorts the rest by name.
func (r *usageReport) aggregate(key func(*api.UsageRow) usageRow) []*usageRow {
	sums := map[[5]string]*usageRow{}
	for i := range r.usage.Rows {
		row := &r.usage.Rows[i]
		selected := r.isAccountSelected(row.Account) && r.isSelected("users", row.User) &&
			r.isSelected("wckeys", row.WCKey) && r.isSelected("qoslevel", row.QOS)
		if !selected {
			continue
		}
		k := key(row)
		id := [5]string{k.account, k.user, k.wckey, k.qos, k.partition}
		if sums[id] == nil {
			k.used = map[string]uint64{}
			sums[id] = &k
		}
		for _, a := range row.Allocated {
			sums[id].used[a.Name] += a.Seconds
		}
	}
	list := slices.Collect(maps.Values(sums))
	list = slices.DeleteFunc(list, func(l *usageRow) bool {
		return !slices.ContainsFunc(r.tres, func(n string) bool { return l.used[n] > 0 })
	})
	slices.SortFunc(list, func(a, b *usageRow) int {
		return cmp.Or(
			strings.Compare(a.account, b.account),
			strings.Compare(a.user, b.user),
			strings.Compare(a.wckey, b.wckey),
			strings.Compare(a.qos, b.qos),
			strings.Compare(a.partition, b.partition),
		)
	})
	return list
}

// isSelected reports whether name passes a filter argument such as users=. It is true if the
// argument was not given.
func (r *usageReport) isSelected(word, name string) bool {
	list, ok := r.args[word]
	return !ok || slices.ContainsFunc(cli.SplitList(list), func(w string) bool { return strings.EqualFold(w, name) })
}

// isAccountSelected reports whether an account passes accounts=. Reports that follow the account
// tree also include all subaccounts.
func (r *usageReport) isAccountSelected(name string) bool {
	if !strings.HasPrefix(r.spec.title, "Cluster/Account/") {
		return r.isSelected("accounts", name)
	}
	for up := name; up != ""; up = r.parent(up) {
		if r.isSelected("accounts", up) {
			return true
		}
	}
	return false
}

// parent returns an account's parent, or "" for root and for a deleted account.
func (r *usageReport) parent(name string) string {
	at := slices.IndexFunc(r.usage.Accounts, func(a api.UsageAccount) bool { return a.Name == name })
	if at < 0 {
		return ""
	}
	return r.usage.Accounts[at].Parent
}

// sortByUsage sorts by usage of the first resource, highest first.
func (r *usageReport) sortByUsage(list []*usageRow) {
	slices.SortStableFunc(list, func(a, b *usageRow) int { return cmp.Compare(b.used[r.tres[0]], a.used[r.tres[0]]) })
}

// table converts rows to a table with one line per row and resource.
func (r *usageReport) table(list []*usageRow) *reportTable {
	t := &reportTable{fields: []string{"cluster", "account", "login", "proper", "wckey", "qos", "partition", "tresname", "used", "energy"}}
	names := map[string]string{}
	if r.fullNames != nil {
		var logins []string
		for _, l := range list {
			logins = append(logins, l.user)
		}
		names = r.fullNames(logins)
	}
	energy := r.breakdown("energy").Reported
	for _, l := range list {
		for _, resource := range r.tres {
			total := r.breakdown(resource).Reported
			t.cells = append(t.cells, []string{r.usage.Cluster, l.account, l.user, names[l.user], l.wckey, l.qos, l.partition, resource,
				r.formatAmount("used", l.used[resource], total), r.formatAmount("energy", l.used["energy"], energy)})
		}
	}
	return t
}

// byAccount builds AccountUtilizationByUser. Each account has a total that includes its
// subaccounts, followed by its users and then its subaccounts. Deleted accounts come last.
func (r *usageReport) byAccount() *reportTable {
	list := r.aggregate(func(row *api.UsageRow) usageRow { return usageRow{account: row.Account, user: row.User} })
	tree := r.tree(list)
	sums := tree.sums(list, func(*usageRow) string { return "" })
	var out []*usageRow
	for _, name := range tree.order {
		if sums[name] == nil {
			continue
		}
		if _, users := r.args["users"]; !users && r.isAccountSelected(name) {
			out = append(out, &usageRow{account: tree.label(name, 0), used: sums[name][""]})
		}
		for _, l := range list {
			if l.account == name && l.user != "" {
				out = append(out, &usageRow{account: tree.label(name, 1), user: l.user, used: l.used})
			}
		}
	}
	return r.table(out)
}

// byQOS builds AccountUtilizationByQOS: the usage of each account, including its subaccounts, per
// QOS.
func (r *usageReport) byQOS() *reportTable {
	list := r.aggregate(func(row *api.UsageRow) usageRow { return usageRow{account: row.Account, qos: row.QOS} })
	tree := r.tree(list)
	sums := tree.sums(list, func(l *usageRow) string { return l.qos })
	var out []*usageRow
	for _, name := range tree.order {
		for _, qos := range slices.Sorted(maps.Keys(sums[name])) {
			if r.isAccountSelected(name) {
				out = append(out, &usageRow{account: tree.label(name, 0), qos: qos, used: sums[name][qos]})
			}
		}
	}
	return r.table(out)
}

// accountTree is the account hierarchy for reports that follow it.
type accountTree struct {
	parent   map[string]string
	depth    map[string]int
	order    []string // parents before children; accounts outside the tree last
	indented bool     // show the hierarchy by indentation
}

func (r *usageReport) tree(list []*usageRow) *accountTree {
	t := &accountTree{parent: map[string]string{}, depth: map[string]int{}}
	_, t.indented = r.args["tree"]
	for _, a := range r.usage.Accounts {
		t.parent[a.Name] = a.Parent
		t.depth[a.Name] = 1
		if r.isAccountSelected(a.Parent) { // no indentation below an unlisted parent, as in Slurm
			t.depth[a.Name] += t.depth[a.Parent]
		}
		t.order = append(t.order, a.Name)
	}
	for _, l := range list {
		if !slices.Contains(t.order, l.account) {
			t.order = append(t.order, l.account)
		}
	}
	return t
}

// sums adds each row to its account and all ancestors. The result holds seconds by account, key
// and resource.
func (t *accountTree) sums(list []*usageRow, key func(*usageRow) string) map[string]map[string]map[string]uint64 {
	out := map[string]map[string]map[string]uint64{}
	for _, l := range list {
		for name := l.account; ; name = t.parent[name] {
			if out[name] == nil {
				out[name] = map[string]map[string]uint64{}
			}
			if out[name][key(l)] == nil {
				out[name][key(l)] = map[string]uint64{}
			}
			for resource, n := range l.used {
				out[name][key(l)][resource] += n
			}
			if t.parent[name] == "" {
				break
			}
		}
	}
	return out
}

// label returns an account's name, indented by its depth plus extra if the tree is shown.
func (t *accountTree) label(name string, extra int) string {
	if !t.indented {
		return name
	}
	return strings.Repeat(" ", max(0, t.depth[name]-1+extra)) + name
}

func (r *usageReport) byUser() *reportTable {
	list := r.aggregate(func(row *api.UsageRow) usageRow { return usageRow{account: row.Account, user: row.User} })
	r.sortByUsage(list)
	return r.table(list)
}

func (r *usageReport) byUserWCKey() *reportTable {
	list := r.aggregate(func(row *api.UsageRow) usageRow { return usageRow{user: row.User, wckey: row.WCKey} })
	list = slices.DeleteFunc(list, func(l *usageRow) bool { return l.wckey == "" }) // jobs without a wckey
	r.sortByUsage(list)
	return r.table(list)
}

// byWCKey builds WCKeyUtilizationByUser: a total for each wckey, followed by its users.
func (r *usageReport) byWCKey() *reportTable {
	var out []*usageRow
	for _, sum := range r.aggregate(func(row *api.UsageRow) usageRow { return usageRow{wckey: row.WCKey} }) {
		if sum.wckey == "" {
			continue // jobs without a wckey
		}
		out = append(out, sum)
		for _, l := range r.aggregate(func(row *api.UsageRow) usageRow { return usageRow{user: row.User, wckey: row.WCKey} }) {
			if l.wckey == sum.wckey {
				out = append(out, l)
			}
		}
	}
	return r.table(out)
}

// topUsers builds TopUsage: the users with the highest usage.
func (r *usageReport) topUsers() *reportTable {
	partitioned := map[api.UsagePartition]bool{}
	for _, p := range r.usage.Partitioned {
		partitioned[p] = true
	}
	_, group := r.args["group"]
	list := r.aggregate(func(row *api.UsageRow) usageRow {
		if group {
			return usageRow{user: row.User}
		}
		assoc := api.UsagePartition{Account: row.Account, User: row.User, Partition: row.Partition}
		if !partitioned[assoc] {
			assoc.Partition = ""
		}
		return usageRow{account: row.Account, user: row.User, partition: assoc.Partition}
	})
	r.hasPartitions = slices.ContainsFunc(list, func(l *usageRow) bool { return l.partition != "" })
	r.sortByUsage(list)
	if group {
		r.listUserAccounts(list)
	}
	limit := 10
	if n := r.args["topcount"]; n != "" {
		limit, _ = strconv.Atoi(n) // validated by parseArgs
	}
	if limit < 0 {
		limit = len(list)
	}
	return r.table(list[:min(limit, len(list))])
}

// listUserAccounts sets the account of each per-user total to a list of all the user's accounts.
func (r *usageReport) listUserAccounts(list []*usageRow) {
	for _, l := range list {
		var names []string
		for i := range r.usage.Rows {
			if row := &r.usage.Rows[i]; row.User == l.user && !slices.Contains(names, row.Account) {
				names = append(names, row.Account)
			}
		}
		l.account = strings.Join(names, ", ")
	}
}

func (r *usageReport) utilization() *reportTable {
	t := &reportTable{fields: []string{"cluster", "tresname", "allocated", "down", "planneddown", "idle", "planned", "reported", "overcommitted", "spare"}}
	for _, resource := range r.tres {
		p := r.breakdown(resource)
		if p.Reported == 0 || strings.HasPrefix(resource, "license/") {
			continue // past license counts are not recorded
		}
		values := []string{r.usage.Cluster, resource}
		for i, n := range []uint64{p.Allocated, p.Down, p.PlannedDown, p.Idle, p.Planned, p.Reported, p.Overcommitted, p.Spare} {
			values = append(values, r.formatAmount(t.fields[i+2], n, p.Reported))
		}
		t.cells = append(t.cells, values)
	}
	return t
}

// reservations builds the reservation report: one row per resource for each interval in which a
// reservation was unchanged. Neither the interval nor its usage is clipped to the report's period.
func (r *usageReport) reservations() *reportTable {
	t := &reportTable{fields: []string{"cluster", "name", "start", "end", "tresname", "allocated", "idle", "nodes", "totaltime", "trescount", "trestime"}}
	slices.SortStableFunc(r.usage.Events, func(a, b api.UsageEvent) int {
		return cmp.Or(cmp.Compare(a.From.Unix(), b.From.Unix()), cmp.Compare(a.Name, b.Name))
	})
	for i := range r.usage.Events {
		e := &r.usage.Events[i]
		if e.Kind != "RESERVED" || !r.isSelected("names", e.Name) || !r.overlapsSelectedNodes(e.Nodes) {
			continue
		}
		seconds := uint64(e.To.Unix() - e.From.Unix())
		for k, a := range e.Resources {
			if r.byTRES && !slices.Contains(r.tres, a.Name) {
				continue
			}
			total := a.Seconds * seconds
			held := e.Allocated[k].Seconds
			const layout = "2006-01-02T15:04:05"
			t.cells = append(t.cells, []string{r.usage.Cluster, e.Name, e.From.Std().In(r.zone).Format(layout), e.To.Std().In(r.zone).Format(layout),
				a.Name, r.unit.format(held, total), r.unit.format(total-min(held, total), total), hostlist.Compress(e.Nodes),
				string(slurm.AppendDuration(nil, int64(seconds))), strconv.FormatUint(a.Seconds, 10), string(slurm.AppendDuration(nil, int64(total)))})
		}
	}
	return t
}

// overlapsSelectedNodes reports whether names includes a node from nodes=. It is true if that
// argument was not given.
func (r *usageReport) overlapsSelectedNodes(names []string) bool {
	wanted, ok := r.args["nodes"]
	if !ok {
		return true
	}
	list, err := hostlist.Expand(wanted)
	return err == nil && slices.ContainsFunc(list, func(n string) bool { return slices.Contains(names, n) })
}

// parseSizeBounds parses grouping= into the lower bounds, in CPUs, of all job size columns but the
// first.
func parseSizeBounds(grouping string) ([]uint32, error) {
	if grouping == "" {
		return []uint32{50, 250, 500, 1000}, nil
	}
	var out []uint32
	for _, w := range cli.SplitList(grouping) {
		n, err := strconv.ParseUint(w, 10, 32)
		ascending := len(out) == 0 || uint32(n) > out[len(out)-1]
		if err != nil || n == 0 || !ascending {
			return nil, fmt.Errorf("grouping=%s: want ascending numbers of CPUs, such as 50,250", grouping)
		}
		out = append(out, uint32(n))
	}
	return out, nil
}

// reportTable is the text of a report.
type reportTable struct {
	fields []string
	cells  [][]string // for each line, one cell per field
}

func (t *reportTable) rows() []row {
	rows := make([]row, len(t.cells))
	for i, cells := range t.cells {
		rows[i] = func(field string) string {
			if at := slices.Index(t.fields, field); at >= 0 && at < len(cells) {
				return cells[at]
			}
			return ""
		}
	}
	return rows
}
