package listing

import (
	"cmp"
	"fmt"
	"math"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/format"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
)

// PriorityColumn is one output column of sprio.
type PriorityColumn struct {
	Letter byte // format letter for -o
	header string
	field  string // field name in the controller's table
}

// PriorityColumns returns all columns of sprio.
func PriorityColumns() []PriorityColumn {
	return []PriorityColumn{
		{'i', "JOBID", "jobid"}, {'r', "PARTITION", "partition"}, {'u', "USER", "user"}, {'o', "ACCOUNT", "account"}, {'Y', "PRIORITY", "priority"}, {'S', "SITE", "site"},
		{'A', "AGE", "age"}, {'B', "ASSOC", "assoc"}, {'F', "FAIRSHARE", "fairshare"}, {'J', "JOBSIZE", "jobsize"}, {'P', "PARTITION", "partitionprio"}, {'n', "QOSNAME", "qosname"},
		{'Q', "QOS", "qos"}, {'N', "NICE", "nice"}, {'a', "AGE", "nage"}, {'b', "ASSOC", "nassoc"}, {'f', "FAIRSHARE", "nfairshare"}, {'j', "JOBSIZE", "njobsize"},
		{'p', "PARTITION", "npartition"}, {'q', "QOS", "nqos"}, {'T', "TRES", "tres"}, {'t', "TRES", "ntres"}, {'c', "CLUSTER", "cluster"}, {'s', "SLUID", "sluid"},
		{'y', "PRIORITY", "priority"},
	}
}

// value returns the column's text for row r, or "" if t lacks the field.
func (c PriorityColumn) value(t *api.Table, r api.TableRow) string {
	col := cli.ColumnIndex(t, c.field)
	if col < 0 {
		return ""
	}
	if c.Letter != 'y' && c.Letter != 's' {
		return r.Values[col]
	}
	n, err := strconv.ParseUint(r.Values[col], 10, 64)
	switch {
	case err != nil:
		return ""
	case c.Letter == 's':
		return string(format.AppendSLUID(nil, n))
	}
	return strconv.FormatFloat(float64(n)/math.MaxUint32, 'f', 14, 64)
}

// Built-in formats of sprio.
const (
	sprioWeighted       = "%.15i %9r %.10Y %.10S"
	sprioNormalized     = "%.15i %9r %10y"
	sprioLongNormalized = "%.15i %9r %.8u %.8o %10y %10a %10b %10f %10j %10p %10n %10q %20t"
	sprioLong           = "%.15i %9r %.8u %.8o %.10Y %.10S %.10A %.10B %.10F %.10J %.10P %.10n %.10Q %.11N %.20T"
)

// SprioFlags returns the options of sprio(1).
func SprioFlags() []opt.Flag {
	const required, optional = opt.RequiredArg, opt.OptionalArg
	return []opt.Flag{
		{Name: "cluster", Short: 'M', Arg: required, ArgName: "LIST", Help: "same as --clusters"},
		{Name: "clusters", Short: 'M', Arg: required, ArgName: "LIST", Help: cli.HelpClusters},
		{Name: "federation", Note: cli.NoteSingleCluster},
		{Name: "format", Short: 'o', Arg: required, ArgName: "FORMAT", Help: "output format with %-letters, such as \"%.15i %.10Y\""},
		{Name: "help", Help: cli.HelpHelp},
		{Name: "helpformat", Help: "list the letters for --format"},
		{Name: "jobs", Short: 'j', Arg: optional, ArgName: "LIST", Help: "show only these jobs, by job ID or SLUID"},
		{Name: "local", Note: cli.NoteSingleCluster},
		{Name: "long", Short: 'l', Help: "show all priority factors, the user and the account"},
		{Name: "noheader", Short: 'h', Help: cli.HelpNoHeader},
		{Name: "norm", Short: 'n', Help: "show normalized factors instead of weighted ones"},
		{Name: "partition", Short: 'p', Arg: required, ArgName: "LIST", Help: "show only jobs in these partitions"},
		{Name: "sibling", Note: cli.NoteSingleCluster},
		{Name: "sort", Short: 'S', Arg: required, ArgName: "KEYS", Help: cli.HelpSort},
		{Name: "usage", Help: cli.HelpUsage},
		{Name: "user", Short: 'u', Arg: required, ArgName: "LIST", Help: "show only jobs of these users, by name or ID"},
		{Name: "users", Short: 'u', Arg: required, ArgName: "LIST", Help: "same as --user"},
		{Name: "verbose", Short: 'v', Help: helpVerbose},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
		{Name: "weights", Short: 'w', Help: "show the configured weight of each factor instead of jobs"},
	}
}

// sprioOptions is the parsed command line of sprio.
type sprioOptions struct {
	clusters                      cli.ClusterSelection
	format, sort                  string
	jobs, users, partitions       []string
	long, norm, weights, noHeader bool
	jobsInNextArg                 bool   // -j had no value, so the next argument may be the job list
	verbose                       int    // number of -v options
	help                          string // name of the help option given, if any
}

func (o *sprioOptions) applyOption(g *opt.ParsedFlag) {
	switch g.Flag.Name {
	case "cluster", "clusters":
		o.clusters.Set(g.Value)
	case "format":
		o.format = g.Value
	case "help", "usage", "version", "helpformat":
		o.help = g.Flag.Name
	case "jobs":
		o.jobs = cli.SplitList(g.Value)
		o.jobsInNextArg = !g.HasValue
	case "long":
		o.long = true
	case "noheader":
		o.noHeader = true
	case "norm":
		o.norm = true
	case "partition":
		o.partitions = cli.SplitList(g.Value)
	case "sort":
		o.sort = g.Value
	case "user", "users":
		o.users = cli.SplitList(g.Value)
	case "verbose":
		o.verbose++
	case "weights":
		o.weights = true
	}
}

// Sprio implements sprio(1), which shows the factors that make up the priority of pending jobs.
func Sprio(in *cli.Invocation) int {
	given, rest, ok, code := in.ParseOptions(SprioFlags(), 1)
	if !ok {
		return code
	}
	o := &sprioOptions{format: in.Env("SPRIO_FORMAT"), sort: "i"}
	o.clusters.SetFromEnv(in)
	for i := range given {
		o.applyOption(&given[i])
	}
	if o.jobsInNextArg && len(rest) > 0 {
		o.jobs = cli.SplitList(rest[0])
		rest = rest[1:]
	}
	for _, u := range o.users {
		if !cli.UserExists(u) {
			in.Errorf("Invalid user: %s\n", u)
		}
	}
	for _, j := range o.jobs {
		if _, err := slurm.ParseJobRefs(j); err != nil {
			in.Errorf("%v", err)
			return 1
		}
	}
	if len(rest) > 0 {
		in.Errorf("Unrecognized option: %s", rest[0])
		return 1
	}
	switch o.help {
	case "help", "usage":
		return cli.PrintHelpOrUsage(in, o.help, cli.Help{
			Usage:   "[OPTIONS...]",
			Summary: "Show the factors that make up the priority of pending jobs.",
			Flags:   SprioFlags(),
		})
	case "helpformat":
		for _, c := range PriorityColumns() {
			fmt.Fprintf(in.Stdout, "%%%c ", c.Letter)
		}
		fmt.Fprintln(in.Stdout)
		return 0
	case "version":
		return cli.PrintVersion(in)
	}
	if code := o.clusters.Verify(in); code != 0 {
		return code
	}
	if o.verbose > 0 {
		printSettings(in, o.settings())
	}
	return o.list(in)
}

// list prints the factor weights or the pending jobs and returns the exit code.
func (o *sprioOptions) list(in *cli.Invocation) int {
	weights, ok, code := in.FetchTable("weight")
	if !ok {
		return code
	}
	text := o.format
	switch {
	case text != "":
	case o.long && o.norm:
		text = sprioLongNormalized
	case o.long:
		text = sprioLong
	default:
		text = map[bool]string{false: sprioWeighted, true: sprioNormalized}[o.norm] + weightedFactorFormat(weights, o.norm)
		if len(o.users) > 0 {
			text = strings.Replace(text, "%9r", "%9r %.8u", 1)
		}
	}
	t := weights
	if o.weights {
		if len(weights.Rows) > 0 {
			weights.Fields = append(weights.Fields, "jobid")
			weights.Rows[0].Values = append(weights.Rows[0].Values, "Weights")
		}
	} else {
		t, ok, code = in.FetchTable("priority")
		if !ok {
			return code
		}
		if len(o.jobs) > 0 && len(t.Rows) == 0 {
			fmt.Fprintln(in.Stdout, "Unable to find jobs matching user/id(s) specified")
			return 0
		}
		filterPriorityJobs(t, o.jobs)
		cli.FilterRows(t, "user", resolveUserNames(o.users))
		cli.FilterRows(t, "partition", o.partitions)
		if bad, ok := sortPriorities(t, o.sort); !ok {
			in.Errorf("Invalid sort specification: %c", bad)
			return 1
		}
	}
	return printPriorities(in, text, t, o.noHeader)
}

// filterPriorityJobs keeps the rows of the given jobs, arrays, tasks and SLUIDs, or all rows if jobs
// is empty.
func filterPriorityJobs(t *api.Table, jobs []string) {
	if len(jobs) == 0 {
		return
	}
	wanted := map[string]bool{}
	sluids := map[string]bool{}
	for _, text := range jobs {
		if spec, _ := slurm.ParseJobSpec(text); spec.SLUID != 0 { // Sprio has validated the list
			sluids[strconv.FormatUint(spec.SLUID, 10)] = true
		}
		wanted[text] = true
	}
	id := cli.ColumnIndex(t, "jobid")
	sluid := cli.ColumnIndex(t, "sluid")
	t.Rows = slices.DeleteFunc(t.Rows, func(r api.TableRow) bool {
		array, _, _ := strings.Cut(r.Values[id], "_")
		return !wanted[r.Values[id]] && !wanted[array] && !sluids[r.Values[sluid]]
	})
}

// resolveUserNames returns users with numeric IDs replaced by login names.
func resolveUserNames(users []string) []string {
	out := make([]string, len(users))
	for i, u := range users {
		out[i] = u
		if found, err := user.LookupId(u); err == nil {
			out[i] = found.Username
		}
	}
	return out
}

// weightedFactorFormat returns the format string for the factors that have a nonzero weight.
func weightedFactorFormat(weights *api.Table, norm bool) string {
	var b strings.Builder
	for _, f := range []struct{ field, plain, norm string }{
		{"age", "A", "a"}, {"assoc", "B", "b"}, {"fairshare", "F", "f"}, {"jobsize", "J", "j"}, {"partitionprio", "P", "p"}, {"qos", "Q", "q"},
	} {
		col := cli.ColumnIndex(weights, f.field)
		if len(weights.Rows) == 0 || col < 0 || weights.Rows[0].Values[col] == "0" {
			continue
		}
		b.WriteString(map[bool]string{false: " %.10" + f.plain, true: " %10" + f.norm}[norm])
	}
	if col := cli.ColumnIndex(weights, "tres"); len(weights.Rows) > 0 && col >= 0 && weights.Rows[0].Values[col] != "" {
		b.WriteString(map[bool]string{false: " %.20T", true: " %20t"}[norm])
	}
	return b.String()
}

// sortPriorities sorts t by a comma-separated list of format letters, each with an optional + or -
// prefix. For an unknown letter it returns that letter and false.
func sortPriorities(t *api.Table, order string) (bad byte, ok bool) {
	keys := cli.SplitList(order)
	for i := len(keys) - 1; i >= 0; i-- { // stable sorts, from the least significant key to the most
		key := strings.TrimLeft(keys[i], "+-")
		col := slices.IndexFunc(PriorityColumns(), func(c PriorityColumn) bool { return key == string(c.Letter) })
		if col < 0 {
			return (key + "?")[0], false
		}
		c := PriorityColumns()[col]
		descending := strings.HasPrefix(keys[i], "-")
		slices.SortStableFunc(t.Rows, func(a, b api.TableRow) int {
			n := compareValues(c.value(t, a), c.value(t, b))
			if descending {
				return -n
			}
			return n
		})
	}
	return 0, true
}

// compareValues compares two column values: numerically if they are numbers or array task IDs such
// as 12_3, otherwise as strings.
func compareValues(a, b string) int {
	for {
		x, restA, _ := strings.Cut(a, "_")
		y, restB, _ := strings.Cut(b, "_")
		n, errA := strconv.ParseFloat(x, 64)
		m, errB := strconv.ParseFloat(y, 64)
		if errA != nil || errB != nil {
			return strings.Compare(a, b)
		}
		if n != m || restA == "" && restB == "" {
			return cmp.Compare(n, m)
		}
		a = restA
		b = restB
	}
}

// printPriorities prints the rows of t in a format such as "%.15i %9r".
func printPriorities(in *cli.Invocation, text string, t *api.Table, noHeader bool) int {
	type piece struct {
		text  string // literal text before the column
		width int    // negative means left-aligned
		col   PriorityColumn
	}
	var pieces []piece
	tail := ""
	for rest := text; rest != ""; {
		before, after, found := strings.Cut(rest, "%")
		before = tail + before // keep the text that preceded an unknown letter
		tail = ""
		if !found {
			tail = before
			break
		}
		p := piece{text: before}
		right := false
		if strings.HasPrefix(after, ".") {
			right = true
			after = after[1:]
		}
		digits := len(after) - len(strings.TrimLeft(after, "0123456789"))
		p.width, _ = strconv.Atoi(after[:digits])
		p.width = min(p.width, 4096)
		after = after[digits:]
		index := -1
		if after != "" {
			index = slices.IndexFunc(PriorityColumns(), func(c PriorityColumn) bool { return c.Letter == after[0] })
		}
		if index < 0 { // skip the unknown letter, as Slurm does
			in.Errorf("Invalid job format specification: %.1s", after)
			tail = before
			rest = after[min(1, len(after)):]
			continue
		}
		if !right {
			p.width = -p.width
		}
		p.col = PriorityColumns()[index]
		rest = after[1:]
		pieces = append(pieces, p)
	}
	printLine := func(value func(PriorityColumn) string) {
		for _, p := range pieces {
			v := value(p.col)
			if w := max(p.width, -p.width); w > 0 && len(v) > w {
				v = v[:w]
			}
			fmt.Fprintf(in.Stdout, "%s%*s", p.text, p.width, v)
		}
		fmt.Fprintln(in.Stdout, tail)
	}
	if !noHeader {
		printLine(func(c PriorityColumn) string { return c.header })
	}
	for _, r := range t.Rows {
		printLine(func(c PriorityColumn) string { return c.value(t, r) })
	}
	return 0
}
