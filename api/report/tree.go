package report

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/gres"
)

// totalLabel is the user of an account's subtotal, and the account of the grand total.
const totalLabel = "(all)"

// member is the usage of one user in one account, while that had one place in the tree.
type member struct {
	account, user string
	rows          []*api.UsageRow
}

// group is the members that one line of a report covers.
type group []member

// sum adds up a value of all rows.
func (g group) sum(value func(*api.UsageRow) uint64) (n uint64) {
	for _, m := range g {
		for _, row := range m.rows {
			n += value(row)
		}
	}
	return n
}

// allocated returns the resource-seconds of a TRES.
func (g group) allocated(resource string) uint64 {
	return g.sum(func(row *api.UsageRow) uint64 { return row.Get(resource) })
}

// finished returns the totals of the jobs that ended in the period.
func (g group) finished() (d api.UsageTotals) {
	for _, m := range g {
		for _, row := range m.rows {
			d.Add(&row.Totals)
		}
	}
	return d
}

// gpuTime holds GPU-seconds.
type gpuTime struct{ held, measured, used, idle uint64 }

func (g group) gpus() gpuTime {
	t := gpuTime{
		measured: g.sum(func(row *api.UsageRow) uint64 { return row.GPUs.Measured }),
		used:     g.sum(func(row *api.UsageRow) uint64 { return row.GPUs.Used }),
		idle:     g.sum(func(row *api.UsageRow) uint64 { return row.GPUs.Idle }),
	}
	for _, name := range gres.AcceleratorNames() {
		t.held += g.allocated("gres/" + name)
	}
	return t
}

func (t gpuTime) isZero() bool { return t == gpuTime{} }

// hours formats GPU time that was derived from readings.
func (t gpuTime) hours(seconds uint64) string { return ifMeasured(hours(seconds), t.measured, t.held) }

// membersOf groups the rows by account and user, in that order.
func membersOf(use *api.UsageReply) group {
	rows := map[[3]string][]*api.UsageRow{}
	for i := range use.Rows {
		row := &use.Rows[i]
		key := [3]string{row.Account, row.User, row.Parents}
		rows[key] = append(rows[key], row)
	}
	var members group
	for _, key := range slices.SortedFunc(maps.Keys(rows), func(a, b [3]string) int { return slices.Compare(a[:], b[:]) }) {
		members = append(members, member{account: key[0], user: key[1], rows: rows[key]})
	}
	return members
}

// branch is a line of a report and the lines below it.
type branch struct {
	row      []string
	members  group
	children []*branch
}

// addTree adds a row for each member, below the subtotals of its account and that account's ancestors, and
// then the grand total. cells returns a row's values. Siblings are in the order of compare, which may be nil,
// and otherwise users precede accounts and both are sorted by name.
//
// Unlike sreport, it shows each account where it was at the time, so a moved account can appear twice.
func (r *Report) addTree(members group, cells func(group) []string, compare func(a, b []string) int) {
	r.Labels = 2
	if r.layout.isFlat() {
		r.addFlat(members, cells, compare)
		return
	}
	if len(members) == 0 {
		return
	}
	type place struct {
		parent  *branch
		account string
	}
	root := &branch{}
	branches := map[place]*branch{}
	for _, m := range members {
		b := root
		for _, account := range accounting.AccountPath(m.rows[0].Parents, m.account) {
			at := place{b, account}
			if branches[at] == nil {
				branches[at] = &branch{row: []string{account, totalLabel}}
				b.children = append(b.children, branches[at])
			}
			b = branches[at]
		}
		b.children = append(b.children, &branch{row: []string{m.account, m.user}, members: group{m}})
	}
	root.row = []string{totalLabel, ""}
	root.fill(cells, compare)
	r.addBranches(root.children, 0)
	r.addRow(root.row, Outline{IsTotal: true})
}

// addFlat is addTree for a layout in which each member counts in exactly one row.
func (r *Report) addFlat(members group, cells func(group) []string, compare func(a, b []string) int) {
	root := &branch{row: []string{totalLabel, ""}}
	branches := map[[2]string]*branch{}
	for _, m := range members {
		labels := [2]string{cmp.Or(m.account, NoAccount)}
		if path := accounting.AccountPath(m.rows[0].Parents, m.account); r.layout.By == ByTopAccount && len(path) > 0 {
			labels[0] = path[0]
		}
		if r.layout.By == ByUser {
			labels[1] = m.user
		}
		if branches[labels] == nil {
			branches[labels] = &branch{row: labels[:]}
			root.children = append(root.children, branches[labels])
		}
		branches[labels].members = append(branches[labels].members, m)
	}
	if len(members) > 0 {
		root.fill(cells, compare)
		r.addBranches(root.children, 0)
		r.addRow(root.row, Outline{IsTotal: true})
	}
	if r.layout.By != ByUser {
		r.dropUserColumn()
	}
	if r.layout.By == ByAccount {
		r.Notes = append(r.Notes, "An account's row leaves out its sub-accounts.")
	}
}

func (r *Report) dropUserColumn() {
	r.Columns = slices.Delete(r.Columns, 1, 2)
	for i, row := range r.Rows {
		r.Rows[i] = slices.Delete(row, 1, 2)
	}
	r.Labels--
	r.Bars--
	for i := range r.Parts {
		r.Parts[i]--
	}
}

// fill completes the rows of b and its descendants, and sorts them.
func (b *branch) fill(cells func(group) []string, compare func(a, b []string) int) {
	for _, child := range b.children {
		child.fill(cells, compare)
		b.members = append(b.members, child.members...)
	}
	b.row = append(b.row, cells(b.members)...)
	slices.SortFunc(b.children, func(x, y *branch) int {
		return cmp.Or(cmp.Compare(min(len(x.children), 1), min(len(y.children), 1)), strings.Compare(x.row[0], y.row[0]), strings.Compare(x.row[1], y.row[1]))
	})
	if compare != nil {
		slices.SortStableFunc(b.children, func(x, y *branch) int { return compare(x.row, y.row) })
	}
}

func (r *Report) addBranches(branches []*branch, depth int) {
	for _, b := range branches {
		r.addRow(b.row, Outline{Depth: depth, IsTotal: len(b.children) > 0})
		r.addBranches(b.children, depth+1)
	}
}

func (r *Report) addRow(row []string, outline Outline) {
	r.Rows = append(r.Rows, row)
	r.Outline = append(r.Outline, outline)
}

// outlineOf returns the place of a row in the account tree.
func (r *Report) outlineOf(row int) Outline {
	if r.Outline == nil {
		return Outline{}
	}
	return r.Outline[row]
}
