package accounts

import (
	"fmt"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/job"
)

// runSizeReport prints one of the job size reports of sreport(1), which group jobs by CPU count.
func sizes(in *cli.Invocation, r *useReport, from, to time.Time, o *tableOptions) int {
	groups, err := sizeGroupsOf(r.words["grouping"])
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	only, err := r.sizeCondition()
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	if len(r.tres) != 1 {
		fmt.Fprintln(in.Stderr, " Job report only supports a single --tres type.\n Generate a separate report for each TRES type.")
		return 1
	}
	groups.unit = "CPUs"
	only.Resource = r.tres[0]
	if only.Resource != "cpu" {
		groups.unit = "TRES"
	}
	c, err := in.Connect()
	if err != nil {
		return in.LoadFailed(in.Name, err)
	}
	defer c.Close()
	if err := cli.Read(c, api.MethodUse, &api.UseQuery{From: job.TimeOf(from), To: job.TimeOf(to), Sizes: true, Only: only}, &r.use); err != nil {
		return in.LoadFailed(in.Name, err)
	}
	groups.find(r.use.Sizes)
	second := "Time reported in " + r.unit.words()
	if _, count := r.words["printjobcount"]; count {
		second = "Units are in number of jobs ran"
		r.unit = timeUnit{per: 1}
	}
	if r.byTRES {
		second = "TRES type is " + o.flags["tres"] + "\n" + second
	}
	heads := slices.Concat([]head{{"Cluster", 9, "cluster", ""}}, r.spec.heads, groups.heads())
	if o.format != "" {
		if heads, err = chooseHeads(heads, o.format); err != nil {
			in.Errorf("%v", err)
			return 1
		}
	}
	t := r.sizeTable(groups)
	if !o.noHeader {
		reportTitle(in, r, second)
	}
	printTable(in, heads, t, o)
	return 0
}

// sizeGroups defines the job size columns of a report.
type sizeGroups struct {
	bounds []uint32 // lower bounds of all columns but the first; if individual, the exact sizes
	each   bool     // one column per distinct job size
	unit   string   // for column titles; jobs are always grouped by CPU count
}

// parseSizeGroups parses the value of grouping=.
func sizeGroupsOf(text string) (*sizeGroups, error) {
	if text != "" && strings.HasPrefix("individual", strings.ToLower(text)) {
		return &sizeGroups{each: true}, nil
	}
	bounds, err := sizeLimits(text)
	return &sizeGroups{bounds: bounds}, err
}

// collectSizes creates a column for each distinct job size if grouping=individual was given.
func (g *sizeGroups) find(sizes []api.UseSize) {
	if !g.each {
		return
	}
	for i := range sizes {
		g.bounds = append(g.bounds, sizes[i].CPUs)
	}
	slices.Sort(g.bounds)
	g.bounds = slices.Compact(g.bounds)
}

func (g *sizeGroups) columns() int {
	if g.each {
		return len(g.bounds)
	}
	return len(g.bounds) + 1
}

// columnIndex returns the column for a job with the given CPU count.
func (g *sizeGroups) of(cpus uint32) int {
	return sort.Search(g.columns()-1, func(i int) bool { return cpus < g.bounds[i] || g.each && cpus == g.bounds[i] })
}

func (g *sizeGroups) heads() []head {
	var heads []head
	last := uint32(0)
	for i, n := range g.bounds {
		name := fmt.Sprintf("%d-%d %s", last, n-1, g.unit)
		if g.each {
			name = fmt.Sprintf("%d %s", n, g.unit)
		}
		heads = append(heads, head{name, 13, fmt.Sprint("size", i), ""})
		last = n
	}
	if !g.each {
		heads = append(heads, head{fmt.Sprintf(">= %d %s", last, g.unit), 13, fmt.Sprint("size", len(g.bounds)), ""})
	}
	return append(heads, head{"Total Count", 11, "total", ""}, head{"% of cluster", 12, "part", ""})
}

// controllerFilter returns the job filters that the controller must apply, because its response is
// not broken down by them.
func (r *useReport) sizeCondition() (only api.UseOnly, err error) {
	only.Partitions = cli.Words(r.words["partitions"])
	for _, w := range cli.Words(r.words["gid"]) {
		n, err := strconv.ParseUint(w, 10, 32) // a deleted group can only be given by ID
		gid := uint32(n)
		if err != nil {
			if gid, err = cli.GroupNumber(w); err != nil {
				return only, err
			}
		}
		only.GIDs = append(only.GIDs, gid)
	}
	for _, w := range cli.Words(r.words["jobs"]) {
		n, err := strconv.ParseUint(w, 10, 32)
		if err != nil || n == 0 {
			return only, fmt.Errorf("jobs=%s: want a comma-separated list of job IDs", r.words["jobs"])
		}
		only.Jobs = append(only.Jobs, api.JobRef{ID: job.ID(n)})
	}
	if list := r.words["nodes"]; list != "" {
		if only.Nodes, err = hostlist.Expand(list); err != nil {
			return only, fmt.Errorf("nodes=%s: %w", list, err)
		}
	}
	return only, nil
}

// sizeTable builds the table of a job size report, with the rows that sizeRowLabels assigns.
func (r *useReport) sizeTable(groups *sizeGroups) *api.Table {
	_, flat := r.words["flatview"]
	_, count := r.words["printjobcount"]
	sums := map[string][]uint64{}
	whole := uint64(0)
	for i := range r.use.Sizes {
		s := &r.use.Sizes[i]
		if !r.chosen("users", s.User) {
			continue
		}
		amount := s.Held
		if count {
			amount = s.Jobs
		}
		at := groups.of(s.CPUs)
		for k, account := range r.sizeLines(s, flat) {
			if k == 0 {
				whole += amount
			}
			if sums[account] == nil {
				sums[account] = make([]uint64, groups.columns())
			}
			sums[account][at] += amount
		}
	}
	t := &api.Table{Fields: []string{"cluster", r.spec.heads[0].field}}
	for i := range groups.columns() {
		t.Fields = append(t.Fields, fmt.Sprint("size", i))
	}
	t.Fields = append(t.Fields, "total", "part")
	for _, account := range slices.Sorted(maps.Keys(sums)) {
		row := []string{r.use.Cluster, account}
		total := uint64(0)
		for _, n := range sums[account] {
			row = append(row, r.unit.text(n, whole))
			total += n
		}
		row = append(row, r.unit.text(total, whole), timeUnit{percent: true}.text(total, whole))
		t.Rows = append(t.Rows, api.TableRow{Values: row})
	}
	return t
}

// sizeRowLabels returns the rows that usage s counts toward. Without flatview these are the
// requested accounts (root by default), each including its subaccounts. Reports by wckey omit jobs
// without one.
func (r *useReport) sizeLines(s *api.UseSize, flat bool) []string {
	key := s.WCKey
	byKey := strings.Contains(r.spec.options, "wckeys")
	switch {
	case byKey && (key == "" || !r.chosen("wckeys", key)):
		return nil
	case r.spec.heads[0].field == "wckey":
		return []string{key}
	}
	lines := r.sizeAccounts(s.Account, flat)
	for i := range lines {
		if byKey {
			lines[i] += ":" + key
		}
	}
	return lines
}

func (r *useReport) sizeAccounts(account string, flat bool) []string {
	if flat {
		if r.chosen("accounts", account) {
			return []string{account}
		}
		return nil
	}
	tops := cli.Words(r.words["accounts"])
	_, below := r.words["acctasparent"]
	if len(tops) == 0 {
		tops = []string{"root"}
		if !below {
			return tops
		}
	}
	parent := map[string]string{}
	for _, a := range r.use.Accounts {
		parent[a.Name] = a.Parent
	}
	var out []string
	for name := account; name != ""; name = parent[name] {
		match := name
		if below {
			match = parent[name]
		}
		if slices.Contains(tops, match) {
			out = append(out, name)
		}
	}
	return out
}
