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
func runSizeReport(in *cli.Invocation, r *usageReport, from, to time.Time, o *tableOptions) int {
	groups, err := parseSizeGroups(r.args["grouping"])
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	filter, err := r.controllerFilter()
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	if len(r.tres) != 1 {
		fmt.Fprintln(in.Stderr, " Job report only supports a single --tres type.\n Generate a separate report for each TRES type.")
		return 1
	}
	groups.unit = "CPUs"
	filter.Resource = r.tres[0]
	if filter.Resource != "cpu" {
		groups.unit = "TRES"
	}
	c, err := in.Connect()
	if err != nil {
		return in.ReportRPCError(in.Name, err)
	}
	defer c.Close()
	if err := api.MethodUsage.Invoke(c, &api.UsageQuery{From: job.NewTime(from), To: job.NewTime(to), Sizes: true, Filter: filter}, &r.usage); err != nil {
		return in.ReportRPCError(in.Name, err)
	}
	groups.collectSizes(r.usage.Sizes)
	subtitle := "Time reported in " + r.unit.label()
	if _, count := r.args["printjobcount"]; count {
		subtitle = "Units are in number of jobs ran"
		r.unit = timeUnit{seconds: 1}
	}
	if r.byTRES {
		subtitle = "TRES type is " + o.flags["tres"] + "\n" + subtitle
	}
	columns := slices.Concat([]column{{"Cluster", 9, "cluster", ""}}, r.spec.columns, groups.columns())
	if o.format != "" {
		if columns, err = parseFormat(columns, o.format); err != nil {
			in.Errorf("%v", err)
			return 1
		}
	}
	t := r.sizeTable(groups)
	if !o.noHeader {
		printReportTitle(in, r, subtitle)
	}
	printTable(in, columns, t.rows(), o)
	return 0
}

// sizeGroups defines the job size columns of a report.
type sizeGroups struct {
	bounds     []uint32 // lower bounds of all columns but the first; if individual, the exact sizes
	individual bool     // one column per distinct job size
	unit       string   // for column titles; jobs are always grouped by CPU count
}

// parseSizeGroups parses the value of grouping=.
func parseSizeGroups(text string) (*sizeGroups, error) {
	if text != "" && strings.HasPrefix("individual", strings.ToLower(text)) {
		return &sizeGroups{individual: true}, nil
	}
	bounds, err := parseSizeBounds(text)
	return &sizeGroups{bounds: bounds}, err
}

// collectSizes creates a column for each distinct job size if grouping=individual was given.
func (g *sizeGroups) collectSizes(sizes []api.UsageBySize) {
	if !g.individual {
		return
	}
	for i := range sizes {
		g.bounds = append(g.bounds, sizes[i].CPUs)
	}
	slices.Sort(g.bounds)
	g.bounds = slices.Compact(g.bounds)
}

func (g *sizeGroups) numColumns() int {
	if g.individual {
		return len(g.bounds)
	}
	return len(g.bounds) + 1
}

// columnIndex returns the column for a job with the given CPU count.
func (g *sizeGroups) columnIndex(cpus uint32) int {
	return sort.Search(g.numColumns()-1, func(i int) bool { return cpus < g.bounds[i] || g.individual && cpus == g.bounds[i] })
}

func (g *sizeGroups) columns() []column {
	var columns []column
	last := uint32(0)
	for i, n := range g.bounds {
		name := fmt.Sprintf("%d-%d %s", last, n-1, g.unit)
		if g.individual {
			name = fmt.Sprintf("%d %s", n, g.unit)
		}
		columns = append(columns, column{name, 13, fmt.Sprint("size", i), ""})
		last = n
	}
	if !g.individual {
		columns = append(columns, column{fmt.Sprintf(">= %d %s", last, g.unit), 13, fmt.Sprint("size", len(g.bounds)), ""})
	}
	return append(columns, column{"Total Count", 11, "total", ""}, column{"% of cluster", 12, "part", ""})
}

// controllerFilter returns the job filters that the controller must apply, because its response is
// not broken down by them.
func (r *usageReport) controllerFilter() (filter api.UsageFilter, err error) {
	filter.Partitions = cli.SplitList(r.args["partitions"])
	for _, w := range cli.SplitList(r.args["gid"]) {
		gid, err := cli.LookupGID(w)
		if err != nil {
			n, parseErr := strconv.ParseUint(w, 10, 32) // a deleted group can only be given by ID
			if parseErr != nil {
				return filter, err
			}
			gid = uint32(n)
		}
		filter.GIDs = append(filter.GIDs, gid)
	}
	for _, w := range cli.SplitList(r.args["jobs"]) {
		n, err := strconv.ParseUint(w, 10, 32)
		if err != nil || n == 0 {
			return filter, fmt.Errorf("jobs=%s: want a comma-separated list of job IDs", r.args["jobs"])
		}
		filter.Jobs = append(filter.Jobs, api.JobRef{ID: job.ID(n)})
	}
	if list := r.args["nodes"]; list != "" {
		if filter.Nodes, err = hostlist.Expand(list); err != nil {
			return filter, fmt.Errorf("nodes=%s: %w", list, err)
		}
	}
	return filter, nil
}

// sizeTable builds the table of a job size report, with the rows that sizeRowLabels assigns.
func (r *usageReport) sizeTable(groups *sizeGroups) *reportTable {
	_, flat := r.args["flatview"]
	_, count := r.args["printjobcount"]
	sums := map[string][]uint64{}
	grandTotal := uint64(0)
	for i := range r.usage.Sizes {
		s := &r.usage.Sizes[i]
		if !r.isSelected("users", s.User) {
			continue
		}
		amount := s.Allocated
		if count {
			amount = s.Jobs
		}
		at := groups.columnIndex(s.CPUs)
		for k, account := range r.sizeRowLabels(s, flat) {
			if k == 0 {
				grandTotal += amount
			}
			if sums[account] == nil {
				sums[account] = make([]uint64, groups.numColumns())
			}
			sums[account][at] += amount
		}
	}
	t := &reportTable{fields: []string{"cluster", r.spec.columns[0].field}}
	for i := range groups.numColumns() {
		t.fields = append(t.fields, fmt.Sprint("size", i))
	}
	t.fields = append(t.fields, "total", "part")
	for _, account := range slices.Sorted(maps.Keys(sums)) {
		row := []string{r.usage.Cluster, account}
		total := uint64(0)
		for _, n := range sums[account] {
			row = append(row, r.unit.format(n, grandTotal))
			total += n
		}
		row = append(row, r.unit.format(total, grandTotal), timeUnit{percent: true}.format(total, grandTotal))
		t.cells = append(t.cells, row)
	}
	return t
}

// sizeRowLabels returns the rows that usage s counts toward. Without flatview these are the
// requested accounts (root by default), each including its subaccounts. Reports by wckey omit jobs
// without one.
func (r *usageReport) sizeRowLabels(s *api.UsageBySize, flat bool) []string {
	key := s.WCKey
	byKey := strings.Contains(r.spec.options, "wckeys")
	switch {
	case byKey && (key == "" || !r.isSelected("wckeys", key)):
		return nil
	case r.spec.columns[0].field == "wckey":
		return []string{key}
	}
	labels := r.sizeAccounts(s.Account, flat)
	for i := range labels {
		if byKey {
			labels[i] += ":" + key
		}
	}
	return labels
}

func (r *usageReport) sizeAccounts(account string, flat bool) []string {
	if flat {
		if r.isSelected("accounts", account) {
			return []string{account}
		}
		return nil
	}
	tops := cli.SplitList(r.args["accounts"])
	_, asParent := r.args["acctasparent"]
	if len(tops) == 0 {
		tops = []string{"root"}
		if !asParent {
			return tops
		}
	}
	parent := map[string]string{}
	for _, a := range r.usage.Accounts {
		parent[a.Name] = a.Parent
	}
	var out []string
	for name := account; name != ""; name = parent[name] {
		match := name
		if asParent {
			match = parent[name]
		}
		if slices.Contains(tops, match) {
			out = append(out, name)
		}
	}
	return out
}
