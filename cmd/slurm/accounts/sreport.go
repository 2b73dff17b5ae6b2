package accounts

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/timezone"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
)

// reportSpec describes one kind of sreport report.
type reportSpec struct {
	title         string
	columns       []column
	options       string                            // space-separated arguments accepted besides start, end and format
	showsDuration bool                              // the title shows the length of the period
	rows          func(r *usageReport) *reportTable // nil for job size reports
}

// usageReport is the state of one report while it is built.
type usageReport struct {
	spec          *reportSpec
	usage         api.UsageReply
	zone          *time.Location // the caller's time zone, for input and output
	unit          timeUnit
	tres          []string                                // from -T; cpu by default
	byTRES        bool                                    // -T was given
	cluster       string                                  // value of clusters=, or ""
	args          map[string]string                       // report arguments by full name
	maxSeconds    map[string]uint64                       // largest value in seconds per field, to size the columns
	hasPartitions bool                                    // some rows belong to partition-specific associations
	fullNames     func(logins []string) map[string]string // looks up full names; nil omits them
}

// reportNames returns the report names of sreport(1) by report type.
func reportNames() map[string][]string {
	return map[string][]string{
		"cluster":     {"AccountUtilizationByUser", "AccountUtilizationByQOS", "UserUtilizationByAccount", "UserUtilizationByWckey", "Utilization", "WCKeyUtilizationByUser"},
		"job":         {"SizesByAccount", "SizesByAccountAndWCKey", "SizesByWCKey"},
		"reservation": {"Utilization"},
		"user":        {"TopUsage"},
	}
}

// unknownReportError is Slurm's message for arguments that name no report.
type unknownReportError string

func (e unknownReportError) Error() string { return string(e) }

// findReport returns the report that the first two words, its type and name, abbreviate.
func findReport(words []string) (*reportSpec, error) {
	kinds := reportNames()
	for kind, names := range kinds {
		if words[0] == "" || !strings.HasPrefix(kind, strings.ToLower(words[0])) {
			continue
		}
		if len(words) < 2 {
			return nil, unknownReportError("too few arguments for keyword:" + words[0])
		}
		if long := map[string]string{"aq": "AccountUtilizationByQOS", "ua": "UserUtilizationByAccount", "uw": "UserUtilizationByWckey"}[strings.ToLower(words[1])]; long != "" && kind == "cluster" {
			return newReportSpec(kind + " " + long), nil
		}
		for _, name := range names {
			if strings.HasPrefix(strings.ToLower(name), strings.ToLower(words[1])) {
				return newReportSpec(kind + " " + name), nil
			}
		}
		known := "\"" + names[len(names)-1] + "\""
		if len(names) > 1 {
			known = "\"" + strings.Join(names[:len(names)-1], "\", \"") + "\", and " + known
		}
		return nil, unknownReportError(fmt.Sprintf("Not valid report %s\nValid %s reports are, %s", words[1], kind, known))
	}
	return nil, unknownReportError("invalid keyword: " + words[0])
}

func newReportSpec(name string) *reportSpec {
	user := column{"Login", 9, "login", ""}
	account := column{"Account", 15, "account", "accounts"}
	cluster := column{"Cluster", 9, "cluster", ""}
	proper := column{"Proper Name", 15, "proper", ""}
	used := column{"Used", 10, "used", ""}
	energy := column{"Energy", 10, "energy", ""}
	wckey := column{"WCKey", 15, "wckey", ""}
	switch name {
	case "cluster AccountUtilizationByUser":
		return &reportSpec{"Cluster/Account/User Utilization", []column{cluster, account, user, proper, used, energy}, "accounts users tree", true, (*usageReport).byAccount}
	case "cluster AccountUtilizationByQOS":
		return &reportSpec{"Cluster/Account/QOS Utilization", []column{cluster, account, {"QOS", 12, "qos", ""}, used, energy}, "accounts qoslevel tree", true, (*usageReport).byQOS}
	case "cluster UserUtilizationByAccount":
		return &reportSpec{"Cluster/User/Account Utilization", []column{cluster, user, proper, account, used, energy}, "accounts users", true, (*usageReport).byUser}
	case "cluster UserUtilizationByWckey":
		return &reportSpec{"Cluster/User/WCKey Utilization", []column{cluster, user, proper, wckey, used}, "users wckeys", true, (*usageReport).byUserWCKey}
	case "cluster WCKeyUtilizationByUser":
		return &reportSpec{"Cluster/WCKey/User Utilization", []column{cluster, wckey, user, proper, used}, "users wckeys", true, (*usageReport).byWCKey}
	case "cluster Utilization":
		return &reportSpec{"Cluster Utilization", utilizationColumns(), "", false, (*usageReport).utilization}
	case "job SizesByAccount":
		return &reportSpec{"Job Sizes", []column{{"Account", 9, "account", ""}}, "accounts acctasparent flatview gid grouping jobs nodes partitions printjobcount users", true, nil}
	case "job SizesByAccountAndWCKey":
		return &reportSpec{"Job Sizes", []column{{"Account", 9, "account", ""}}, "accounts acctasparent flatview gid grouping jobs nodes partitions printjobcount users wckeys", true, nil}
	case "job SizesByWCKey":
		return &reportSpec{"Job Sizes by Wckey", []column{{"Wckey", 9, "wckey", ""}}, "gid grouping jobs nodes partitions printjobcount users wckeys", true, nil}
	case "reservation Utilization":
		return &reportSpec{"Reservation Utilization", reservationColumns(), "names nodes", false, (*usageReport).reservations}
	}
	return &reportSpec{"Top 10 Users", []column{cluster, user, proper, account, {"Partition", 15, "partition", ""}, used, energy}, "accounts users group topcount", true, (*usageReport).topUsers}
}

func utilizationColumns() []column {
	return []column{{"Cluster", 9, "cluster", ""}, {"Allocated", 8, "allocated", ""}, {"Down", 8, "down", ""}, {"PLND Down", 8, "planneddown", "plnddown"},
		{"Idle", 8, "idle", ""}, {"Planned", 8, "planned", "reserved"}, {"Reported", 8, "reported", ""}, {"Over Comm", 9, "overcommitted", ""},
		{"Spare", 8, "spare", ""}}
}

// optionalReportFields lists the columns that are shown only if format= names them.
const optionalReportFields = "overcommitted spare nodes totaltime trescount trestime"

func reservationColumns() []column {
	return []column{{"Cluster", 9, "cluster", ""}, {"Name", 9, "name", ""}, {"Start", 19, "start", ""}, {"End", 19, "end", ""}, {"TRES Name", 14, "tresname", ""},
		{"Allocated", 20, "allocated", ""}, {"Idle", 20, "idle", ""},
		{"Nodes", 15, "nodes", ""}, {"TotalTime", 9, "totaltime", ""}, {"TRES count", 10, "trescount", "count"}, {"TRES Time", 9, "trestime", "cputime"}}
}

// SreportFlags returns the options of sreport(1), apart from those in TableFlags.
func SreportFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "all_clusters", Short: 'a', Note: cli.NoteSingleCluster},
		{Name: "cluster", Short: 'M', Arg: opt.RequiredArg, ArgName: "LIST", Help: "same as --clusters"},
		{Name: "clusters", Short: 'M', Arg: opt.RequiredArg, ArgName: "LIST", Help: cli.HelpClusters},
		{Name: "federation", Note: cli.NoteSingleCluster},
		{Name: "local", Note: cli.NoteSingleCluster},
		{Name: "quiet", Short: 'Q', Note: "has no effect: sreport prints only reports and errors"},
		{Name: "time", Short: 't', Arg: opt.RequiredArg, ArgName: "UNIT", Help: "time unit: Seconds, Minutes (default), Hours, Percent, SecPer, MinPer or HourPer"},
		{Name: "tres", Short: 'T', Arg: opt.RequiredArg, ArgName: "LIST", Help: "report these TRES, or \"all\" (default: cpu)"},
		{Name: "verbose", Short: 'v', Note: cli.NoteNoVerbose},
	}
}

// sreportHelp returns all options, reports and report arguments of sreport.
func sreportHelp() cli.Help {
	return cli.Help{
		Usage:   "[OPTIONS...] [TYPE REPORT [ARGUMENTS...]]",
		Summary: "Report resource usage from the job history. Without a report, read commands from standard input.",
		Flags:   slices.Concat(SreportFlags(), TableFlags('n', 0)),
		Sections: []cli.HelpSection{
			{Title: "Reports", Entries: []cli.HelpEntry{
				{Term: "cluster AccountUtilizationByQOS", Description: "usage of each account, by QOS"},
				{Term: "cluster AccountUtilizationByUser", Description: "usage of each account and its users"},
				{Term: "cluster UserUtilizationByAccount", Description: "usage of each user in each account, highest first"},
				{Term: "cluster UserUtilizationByWckey", Description: "usage of each user with each wckey, highest first"},
				{Term: "cluster Utilization", Description: "allocated, down, idle and planned time of the cluster"},
				{Term: "cluster WCKeyUtilizationByUser", Description: "usage of each wckey and its users"},
				{Term: "job SizesByAccount", Description: "usage by job size, for each account"},
				{Term: "job SizesByAccountAndWCKey", Description: "usage by job size, for each account and wckey"},
				{Term: "job SizesByWCKey", Description: "usage by job size, for each wckey"},
				{Term: "reservation Utilization", Description: "allocated and idle time of each reservation"},
				{Term: "user TopUsage", Description: "the users with the highest usage (10, or topcount=N)"},
			}},
			{Title: "Common report arguments", Entries: []cli.HelpEntry{
				{Term: "start=TIME", Description: "start of the period (default: yesterday 00:00)"},
				{Term: "end=TIME", Description: "end of the period (default: today 00:00)"},
				{Term: "format=FIELDS", Description: "same as --format"},
				{Term: "accounts=LIST", Description: "only these accounts, in reports that show accounts"},
				{Term: "users=LIST", Description: "only these users, in user and job reports"},
			}},
		},
	}
}

// Sreport implements sreport(1), which reports resource usage. Running jobs count up to the
// present and the current hour is included, because no rollup is needed.
func Sreport(in *cli.Invocation) int {
	o, rest, code := parseTableOptions(in, sreportHelp())
	if code != 0 || o.stop {
		return code
	}
	if tres, ok := in.Getenv("SREPORT_TRES"); ok && !o.has("tres") {
		o.flags["tres"] = tres
	}
	if code := in.VerifyClusters(in.Env("SREPORT_CLUSTER")); code != 0 {
		return code
	}
	if len(rest) == 0 {
		return runSreportInteractive(in, o)
	}
	return runReport(in, rest, o)
}

// runSreportInteractive runs sreport's interactive mode.
func runSreportInteractive(in *cli.Invocation, o *tableOptions) int {
	return in.RunInteractive(func(words []string) int {
		w := strings.ToLower(words[0])
		switch {
		case w == "parsable", w == "parsable2", w == "nonparsable":
			o.parsable = w == "parsable"
			o.parsable2 = w == "parsable2"
		case len(w) >= 3 && strings.HasPrefix("time", w) && len(words) > 1:
			o.flags["time"] = words[1]
		case w == "quiet", w == "verbose", w == "local":
		case len(w) >= 4 && strings.HasPrefix("version", w):
			cli.PrintVersion(in)
		default:
			local := *o // format= applies to one command only
			return runReport(in, words, &local)
		}
		return 0
	})
}

// runReport builds and prints one report and returns the exit code.
func runReport(in *cli.Invocation, rest []string, o *tableOptions) int {
	spec, err := findReport(rest)
	var unknown unknownReportError
	if errors.As(err, &unknown) {
		fmt.Fprintln(in.Stderr, unknown)
		return 1
	}
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	r := &usageReport{spec: spec, args: map[string]string{}, maxSeconds: map[string]uint64{}}
	from, to, err := r.parseArgs(in, rest[2:], o)
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	if code := in.VerifyClusters(r.cluster); code != 0 {
		return code
	}
	if spec.rows == nil {
		return runSizeReport(in, r, from, to, o)
	}
	c, err := in.Connect()
	if err != nil {
		return in.ReportRPCError(in.Name, err)
	}
	defer c.Close()
	if err := api.MethodUsage.Invoke(c, &api.UsageQuery{From: job.NewTime(from), To: job.NewTime(to), Reserved: spec.title == "Reservation Utilization"}, &r.usage); err != nil {
		return in.ReportRPCError(in.Name, err)
	}
	if !r.selectTRES() {
		fmt.Fprintln(in.Stderr, "sreport: fatal: No valid TRES given")
		return 1
	}
	r.fullNames = cli.FullNames
	return printReport(in, r, spec.rows(r), o)
}

// parseArgs applies the options and the arguments after the report name, and returns the report's
// period.
func (r *usageReport) parseArgs(in *cli.Invocation, list []string, o *tableOptions) (from, to time.Time, err error) {
	now := in.Now()
	r.zone = now.Location()
	y, m, d := now.Date()
	from = timezone.Date(y, m, d-1, 0, 0, 0, 0, now.Location())
	to = timezone.Date(y, m, d, 0, 0, 0, 0, now.Location())
	var unknown error
	if r.unit, unknown = parseTimeUnit(o.flags["time"]); unknown != nil { // fall back to minutes, as Slurm does
		fmt.Fprintln(in.Stderr, unknown)
		r.unit, _ = parseTimeUnit("")
	}
	r.byTRES = o.has("tres")
	r.tres = []string{"cpu"}
	if r.byTRES {
		r.tres = cli.SplitList(strings.ToLower(o.flags["tres"]))
	}
	for _, w := range list {
		key, value, hasValue := strings.Cut(w, "=")
		key = strings.ToLower(key)
		if key == "acct" && hasValue {
			key = "accounts"
		}
		switch {
		case key != "" && hasValue && strings.HasPrefix("start", key):
			from, err = in.ParseTime(value, now, slurm.Past)
		case key != "" && hasValue && strings.HasPrefix("end", key):
			to, err = in.ParseTime(value, now, slurm.Past)
		case key != "" && hasValue && strings.HasPrefix("clusters", key):
			r.cluster = value
		case key != "" && !hasValue && strings.HasPrefix("all_clusters", key): // there is only one cluster
		case key != "" && hasValue && strings.HasPrefix("format", key):
			o.format = value
		default:
			i := slices.IndexFunc(strings.Fields(r.spec.options), func(name string) bool { return key != "" && strings.HasPrefix(name, key) })
			if i < 0 {
				err = fmt.Errorf("Unknown condition: %s", w)
				break
			}
			name := strings.Fields(r.spec.options)[i]
			if n, bad := strconv.Atoi(value); name == "topcount" && (bad != nil || n == 0) {
				err = fmt.Errorf("Invalid topcount %q: give a positive number of users, or -1 for all", value)
				break
			}
			r.args[name] = value
		}
		if err != nil {
			return from, to, err
		}
	}
	if to.After(now) {
		to = now
	}
	if to.Sub(from) < time.Hour {
		to = from.Add(time.Hour) // the period is at least an hour, as in Slurm
	}
	return from, to, nil
}

// selectTRES drops the unknown resources from -T and expands "all". It reports whether any remain.
func (r *usageReport) selectTRES() bool {
	known := []string{"cpu", "mem", "energy", "node", "billing", "fs/disk", "vmem", "pages"} // in the order of "sacctmgr show tres"
	for i := range r.usage.Utilization {
		if name := r.usage.Utilization[i].Resource; !slices.Contains(known, name) {
			known = append(known, name)
		}
	}
	if slices.Contains(r.tres, "all") {
		r.tres = known
	}
	r.tres = slices.DeleteFunc(r.tres, func(name string) bool { return !slices.Contains(known, name) && !strings.Contains(name, "/") })
	return len(r.tres) > 0
}

// printReport prints the title and the table and returns the exit code.
func printReport(in *cli.Invocation, r *usageReport, t *reportTable, o *tableOptions) int {
	selected := r.sizedColumns(o.format == "")
	if o.format != "" {
		var err error
		if selected, err = parseFormat(selected, o.format); err != nil {
			fmt.Fprintf(in.Stderr, " %s\n", strings.TrimSpace(err.Error()))
			return 1
		}
	}
	if !o.noHeader {
		label := r.resourceLabel() + " "
		if r.unit.seconds == 0 {
			label = ""
		}
		printReportTitle(in, r, "Usage reported in "+label+r.unit.label())
	}
	printTable(in, selected, t.rows(), o)
	return 0
}

func printReportTitle(in *cli.Invocation, r *usageReport, subtitle string) {
	const layout = "2006-01-02T15:04:05"
	rule := strings.Repeat("-", 80)
	length := ""
	if r.spec.showsDuration {
		length = fmt.Sprintf(" (%d secs)", (r.usage.To-r.usage.From)/1000)
	}
	title := r.spec.title
	if n := r.args["topcount"]; strings.HasPrefix(n, "-") {
		title = strings.Replace(title, "10", "ALL", 1)
	} else if n != "" {
		title = strings.Replace(title, "10", n, 1)
	}
	fmt.Fprintf(in.Stdout, "%s\n%s %s - %s%s\n%s\n%s\n", rule, title, r.usage.From.Std().In(r.zone).Format(layout),
		(r.usage.To - 1000).Std().In(r.zone).Format(layout), length, subtitle, rule)
}

// resourceLabel returns "CPU" or "TRES" for the "Usage reported in" line.
func (r *usageReport) resourceLabel() string {
	if r.byTRES || r.spec.title == "Reservation Utilization" {
		return "TRES"
	}
	return "CPU"
}

// sizedColumns returns the report's columns, each wide enough for its largest value. With
// defaultsOnly it omits those that appear only if format= names them.
func (r *usageReport) sizedColumns(defaultsOnly bool) []column {
	columns := slices.Clone(r.spec.columns)
	isReservation := r.spec.title == "Reservation Utilization"
	if defaultsOnly {
		columns = slices.DeleteFunc(columns, func(h column) bool { return slices.Contains(strings.Fields(optionalReportFields), h.field) })
	}
	if defaultsOnly && (!r.hasPartitions || r.byTRES) {
		columns = slices.DeleteFunc(columns, func(h column) bool { return h.field == "partition" })
	}
	if r.byTRES && !isReservation {
		at := slices.IndexFunc(columns, func(h column) bool { return h.field == "used" || h.field == "allocated" })
		if at >= 0 {
			columns = slices.Insert(columns, at, column{"TRES Name", 14, "tresname", ""})
		}
		if defaultsOnly { // with -T, energy is a row like any other TRES
			columns = slices.DeleteFunc(columns, func(h column) bool { return h.field == "energy" })
		}
	}
	showsAmountAndPercent := r.unit.percent && r.unit.seconds > 0
	_, tree := r.args["tree"]
	for i := range columns {
		h := &columns[i]
		switch {
		case h.field == "account" && tree:
			h.width = -20
		case slices.Contains([]string{"used", "energy", "allocated", "down", "planneddown", "idle", "planned", "reported"}, h.field) && !isReservation:
			h.width = r.unit.width(r.maxSeconds[h.field])
		case showsAmountAndPercent && (h.field == "allocated" || h.field == "idle"):
			h.width = 29
		}
	}
	return columns
}

// formatAmount formats seconds, out of total, in the report's unit and records the field's largest
// value.
func (r *usageReport) formatAmount(field string, seconds, total uint64) string {
	r.maxSeconds[field] = max(r.maxSeconds[field], seconds)
	return r.unit.format(seconds, total)
}

// breakdown returns how a resource's time divides into allocated, down, idle and so on. It is all
// zero for an unknown resource.
func (r *usageReport) breakdown(resource string) *api.Utilization {
	for i := range r.usage.Utilization {
		if r.usage.Utilization[i].Resource == resource {
			return &r.usage.Utilization[i]
		}
	}
	return &api.Utilization{Resource: resource}
}

// timeUnit is the output unit selected with -t.
type timeUnit struct {
	seconds float64 // seconds per unit; 0 shows only the percentage
	percent bool
	name    string
}

// parseTimeUnit parses the value of -t. The empty string means minutes.
func parseTimeUnit(word string) (timeUnit, error) {
	units := []struct {
		word   string
		minLen int
		unit   timeUnit
	}{
		{"secper", 6, timeUnit{1, true, "Seconds/Percentage of Total"}}, {"minper", 6, timeUnit{60, true, "Minutes/Percentage of Total"}},
		{"hourper", 6, timeUnit{3600, true, "Hours/Percentage of Total"}}, {"seconds", 1, timeUnit{1, false, "Seconds"}},
		{"minutes", 1, timeUnit{60, false, "Minutes"}}, {"hours", 1, timeUnit{3600, false, "Hours"}}, {"percent", 1, timeUnit{0, true, "Percentage of Total"}},
	}
	if word == "" {
		return units[4].unit, nil
	}
	word = strings.ToLower(word)
	for _, u := range units {
		if len(word) >= u.minLen && strings.HasPrefix(u.word, word) {
			return u.unit, nil
		}
	}
	return timeUnit{}, fmt.Errorf("unknown time format %s", word)
}

func (u timeUnit) label() string { return u.name }

// format formats seconds rounded to the nearest unit, as a percentage of total, or both.
func (u timeUnit) format(seconds, total uint64) string {
	percentage := fmt.Sprintf("%.2f%%", float64(seconds)/float64(max(1, total))*100)
	switch {
	case u.seconds == 0:
		return percentage
	case u.percent:
		return fmt.Sprintf("%.0f(%s)", float64(seconds)/u.seconds, percentage)
	}
	return strconv.FormatFloat(float64(seconds)/u.seconds, 'f', 0, 64)
}

// width returns the column width that Slurm uses for values up to seconds.
func (u timeUnit) width(seconds uint64) int {
	width := 8
	for order := uint64(100_000_000); seconds >= order && width < 19; order *= 10 {
		width++
	}
	if u.percent && u.seconds > 0 {
		width += 9
	}
	return width
}
