package listing

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/partition"
	"muster/slurm"
	"muster/slurm/format"
	"muster/slurm/opt"
)

// PriorityColumn is one output column of sprio.
type PriorityColumn struct {
	Letter byte // format letter for -o
	header string
}

// PriorityColumns returns all columns of sprio.
func PriorityColumns() []PriorityColumn {
	return []PriorityColumn{
		{'i', "JOBID"}, {'r', "PARTITION"}, {'u', "USER"}, {'o', "ACCOUNT"}, {'Y', "PRIORITY"}, {'S', "SITE"},
		{'A', "AGE"}, {'B', "ASSOC"}, {'F', "FAIRSHARE"}, {'J', "JOBSIZE"}, {'P', "PARTITION"}, {'n', "QOSNAME"},
		{'Q', "QOS"}, {'N', "NICE"}, {'a', "AGE"}, {'b', "ASSOC"}, {'f', "FAIRSHARE"}, {'j', "JOBSIZE"},
		{'p', "PARTITION"}, {'q', "QOS"}, {'T', "TRES"}, {'t', "TRES"}, {'c', "CLUSTER"}, {'s', "SLUID"},
		{'y', "PRIORITY"}, {'H', "SHORTNESS"}, {'h', "SHORTNESS"}, {'U', "TURN"},
	}
}

// priorityFactor returns the factor that a format letter shows, weighted in upper case and
// normalized in lower case, or nil if it shows none.
func priorityFactor(r *api.PriorityRecord, letter byte) *api.PriorityFactor {
	switch letter {
	case 'A', 'a':
		return &r.AgeFactor
	case 'B', 'b':
		return &r.AssocFactor
	case 'F', 'f':
		return &r.FairShareFactor
	case 'J', 'j':
		return &r.JobSizeFactor
	case 'P', 'p':
		return &r.PartitionFactor
	case 'Q', 'q':
		return &r.QOSFactor
	case 'H', 'h':
		return &r.ShortnessFactor
	}
	return nil
}

// priorityNumber returns the value of a numeric column and its number of decimals.
func priorityNumber(r *api.PriorityRecord, letter byte) (x float64, decimals int, ok bool) {
	switch f := priorityFactor(r, letter); {
	case f != nil && letter >= 'a':
		return f.Normalized.Float(), 7, true
	case f != nil:
		return float64(f.Points), 0, true
	case letter == 'Y':
		return float64(r.Priority), 0, true
	case letter == 'y':
		return float64(r.Priority) / math.MaxUint32, 14, true
	case letter == 'S':
		return float64(r.Site), 0, true
	case letter == 'N':
		return float64(r.Nice), 0, true
	case letter == 'U':
		return float64(r.Turn), 0, true
	}
	return 0, 0, false
}

// priorityText returns the text of a column for one job.
func priorityText(r *api.PriorityRecord, cluster string, letter byte) string {
	if x, decimals, ok := priorityNumber(r, letter); ok {
		return strconv.FormatFloat(x, 'f', decimals, 64)
	}
	switch letter {
	case 'i':
		if r.Job.HasTask {
			return fmt.Sprintf("%d_%d", r.Job.ID, r.Job.Task)
		}
		return r.Job.ID.String()
	case 's':
		return string(format.AppendSLUID(nil, r.Job.SLUID))
	case 'r':
		return r.Partition
	case 'u':
		return r.User
	case 'o':
		return r.Account
	case 'n':
		return r.QOS
	case 'c':
		return cluster
	}
	items := make([]string, len(r.TRESFactors))
	for i, f := range r.TRESFactors {
		items[i] = fmt.Sprintf("%s=%d", f.Name, f.Points)
		if letter == 't' {
			items[i] = fmt.Sprintf("%s=%d.%02d", f.Name, f.Hundredths/100, f.Hundredths%100)
		}
	}
	return strings.Join(items, ",")
}

// factorWeights returns the weights by the format letter of their factor.
func factorWeights(w *partition.Priority) map[byte]uint32 {
	return map[byte]uint32{'S': 1, 'A': w.Age, 'B': w.Assoc, 'F': w.FairShare, 'J': w.JobSize, 'P': w.Partition, 'Q': w.QOS, 'H': w.Shortness}
}

// weightText returns the text of a column for --weights.
func weightText(w *partition.Priority, letter byte) string {
	switch weight, ok := factorWeights(w)[letter]; {
	case ok:
		return fmt.Sprint(weight)
	case letter == 'i':
		return "Weights"
	case letter == 'T':
		return slurm.FormatTRESWeights(w.TRES)
	}
	return ""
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
		{Name: "long", Short: 'l', Help: "show all of Slurm's priority factors, the user and the account"},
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
		if !in.KnowsUser(u) {
			in.Errorf("Invalid user: %s\n", u)
		}
	}
	var jobs []api.JobRef
	for _, j := range o.jobs {
		refs, err := slurm.ParseJobRefs(j)
		if err != nil {
			in.Errorf("%v", err)
			return 1
		}
		jobs = append(jobs, refs...)
	}
	if len(rest) > 0 {
		in.Errorf("Unrecognized option: %s", rest[0])
		return 1
	}
	switch o.help {
	case "help", "usage":
		return cli.PrintHelpOrUsage(in, o.help, cli.Help{
			Usage: "[OPTIONS...]",
			Summary: "Show the factors that make up the priority of pending jobs. In the balanced order, the queue is sorted by PRIORITY plus SHORTNESS (%H, or normalized %h). " +
				"Where users take turns, TURN (%U) comes before both: it is the place of the job's user among the waiting users.",
			Flags: SprioFlags(),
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
	return o.list(in, jobs)
}

// list prints the factor weights or the pending jobs and returns the exit code.
func (o *sprioOptions) list(in *cli.Invocation, jobs []api.JobRef) int {
	q := api.AccountingListQuery{Kinds: api.ListWeights, Jobs: jobs, Users: resolveUserNames(o.users)}
	if !o.weights {
		q.Kinds |= api.ListPriorities
	}
	list, code := in.FetchAccounting(q)
	if code != 0 {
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
		text = map[bool]string{false: sprioWeighted, true: sprioNormalized}[o.norm] + weightedFactorFormat(&list.Weights, o.norm)
		if len(o.users) > 0 {
			text = strings.Replace(text, "%9r", "%9r %.8u", 1)
		}
	}
	if o.weights {
		return printPriorities(in, text, o.noHeader, 1, func(_ int, letter byte) string { return weightText(&list.Weights, letter) })
	}
	if len(o.jobs) > 0 && !list.HasPriorities {
		fmt.Fprintln(in.Stdout, "Unable to find jobs matching user/id(s) specified")
		return 0
	}
	records := slices.DeleteFunc(list.Priorities, func(r api.PriorityRecord) bool { return !cli.Selects(o.partitions, r.Partition) })
	if bad, ok := sortPriorities(records, o.sort); !ok {
		in.Errorf("Invalid sort specification: %c", bad)
		return 1
	}
	return printPriorities(in, text, o.noHeader, len(records), func(i int, letter byte) string { return priorityText(&records[i], list.Cluster, letter) })
}

// resolveUserNames returns users with numeric IDs replaced by login names.
func resolveUserNames(users []string) []string {
	out := make([]string, len(users))
	for i, u := range users {
		out[i] = cli.UserName(u)
	}
	return out
}

// weightedFactorFormat returns the format string for the factors that have a nonzero weight.
func weightedFactorFormat(w *partition.Priority, norm bool) string {
	var b strings.Builder
	weights := factorWeights(w)
	for _, letter := range []byte("ABFJPQ") {
		if weights[letter] != 0 {
			b.WriteString(map[bool]string{false: " %.10" + string(letter), true: " %10" + strings.ToLower(string(letter))}[norm])
		}
	}
	if len(w.TRES) > 0 {
		b.WriteString(map[bool]string{false: " %.20T", true: " %20t"}[norm])
	}
	if w.Shortness != 0 { // last, so that Slurm's columns keep their positions
		b.WriteString(map[bool]string{false: " %.10H", true: " %10h"}[norm])
	}
	if w.TakeTurns {
		b.WriteString(" %.5U")
	}
	return b.String()
}

// comparePriorities compares two records in one column.
func comparePriorities(a, b *api.PriorityRecord, letter byte) int {
	if x, _, isNumber := priorityNumber(a, letter); isNumber {
		y, _, _ := priorityNumber(b, letter)
		return cmp.Compare(x, y)
	}
	if letter != 'i' {
		return strings.Compare(priorityText(a, "", letter), priorityText(b, "", letter))
	}
	task := func(r *api.PriorityRecord) int64 {
		if r.Job.HasTask {
			return int64(r.Job.Task)
		}
		return -1
	}
	return cmp.Or(cmp.Compare(a.Job.ID, b.Job.ID), cmp.Compare(task(a), task(b)))
}

// sortPriorities sorts records by a comma-separated list of format letters, each with an optional + or -
// prefix. For an unknown letter it returns that letter and false.
func sortPriorities(records []api.PriorityRecord, order string) (bad byte, ok bool) {
	keys := cli.SplitList(order)
	for i := len(keys) - 1; i >= 0; i-- { // stable sorts, from the least significant key to the most
		key := strings.TrimLeft(keys[i], "+-")
		col := slices.IndexFunc(PriorityColumns(), func(c PriorityColumn) bool { return key == string(c.Letter) })
		if col < 0 {
			return (key + "?")[0], false
		}
		descending := strings.HasPrefix(keys[i], "-")
		slices.SortStableFunc(records, func(a, b api.PriorityRecord) int {
			n := comparePriorities(&a, &b, key[0])
			if descending {
				return -n
			}
			return n
		})
	}
	return 0, true
}

// printPriorities prints a number of rows in a format such as "%.15i %9r". cell returns the text of
// a column in a row.
func printPriorities(in *cli.Invocation, text string, noHeader bool, rows int, cell func(row int, letter byte) string) int {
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
	for row := range rows {
		printLine(func(c PriorityColumn) string { return cell(row, c.Letter) })
	}
	return 0
}
