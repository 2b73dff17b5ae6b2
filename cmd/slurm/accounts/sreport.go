package accounts

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/job"
)

// reportSpec describes one kind of sreport report.
type report struct {
	title   string
	heads   []head
	options string                        // space-separated arguments accepted besides start, end and format
	seconds bool                          // the title shows the length of the period
	rows    func(r *useReport) *api.Table // nil for job size reports
}

// usageReport is the state of one report while it is built.
type useReport struct {
	spec       *report
	use        api.UseReply
	zone       *time.Location // the caller's time zone, for input and output
	unit       timeUnit
	tres       []string          // from -T; cpu by default
	byTRES     bool              // -T was given
	cluster    string            // value of clusters=, or ""
	words      map[string]string // report arguments by full name
	widths     map[string]uint64 // largest value in seconds per field, to size the columns
	columns    []head
	partitions bool                                    // some rows belong to partition-specific associations
	proper     func(logins []string) map[string]string // looks up full names; nil omits them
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
type noReport string

func (e noReport) Error() string { return string(e) }

// findReport returns the report that the first two words, its type and name, abbreviate.
func reportOf(words []string) (*report, error) {
	kinds := reportNames()
	for kind, names := range kinds {
		if words[0] == "" || !strings.HasPrefix(kind, strings.ToLower(words[0])) {
			continue
		}
		if len(words) < 2 {
			return nil, noReport("too few arguments for keyword:" + words[0])
		}
		if long := map[string]string{"aq": "AccountUtilizationByQOS", "ua": "UserUtilizationByAccount", "uw": "UserUtilizationByWckey"}[strings.ToLower(words[1])]; long != "" && kind == "cluster" {
			return newReport(kind + " " + long), nil
		}
		for _, name := range names {
			if strings.HasPrefix(strings.ToLower(name), strings.ToLower(words[1])) {
				return newReport(kind + " " + name), nil
			}
		}
		known := "\"" + names[len(names)-1] + "\""
		if len(names) > 1 {
			known = "\"" + strings.Join(names[:len(names)-1], "\", \"") + "\", and " + known
		}
		return nil, noReport(fmt.Sprintf("Not valid report %s\nValid %s reports are, %s", words[1], kind, known))
	}
	return nil, noReport("invalid keyword: " + words[0])
}

func newReport(name string) *report {
	user := head{"Login", 9, "login", ""}
	account := head{"Account", 15, "account", "accounts"}
	cluster := head{"Cluster", 9, "cluster", ""}
	proper := head{"Proper Name", 15, "proper", ""}
	used := head{"Used", 10, "used", ""}
	energy := head{"Energy", 10, "energy", ""}
	wckey := head{"WCKey", 15, "wckey", ""}
	switch name {
	case "cluster AccountUtilizationByUser":
		return &report{"Cluster/Account/User Utilization", []head{cluster, account, user, proper, used, energy}, "accounts users tree", true, (*useReport).byAccount}
	case "cluster AccountUtilizationByQOS":
		return &report{"Cluster/Account/QOS Utilization", []head{cluster, account, {"QOS", 12, "qos", ""}, used, energy}, "accounts qoslevel tree", true, (*useReport).byQOS}
	case "cluster UserUtilizationByAccount":
		return &report{"Cluster/User/Account Utilization", []head{cluster, user, proper, account, used, energy}, "accounts users", true, (*useReport).byUser}
	case "cluster UserUtilizationByWckey":
		return &report{"Cluster/User/WCKey Utilization", []head{cluster, user, proper, wckey, used}, "users wckeys", true, (*useReport).byUserKey}
	case "cluster WCKeyUtilizationByUser":
		return &report{"Cluster/WCKey/User Utilization", []head{cluster, wckey, user, proper, used}, "users wckeys", true, (*useReport).byKey}
	case "cluster Utilization":
		return &report{"Cluster Utilization", utilizationHeads(), "", false, (*useReport).utilization}
	case "job SizesByAccount":
		return &report{"Job Sizes", []head{{"Account", 9, "account", ""}}, "accounts acctasparent flatview gid grouping jobs nodes partitions printjobcount users", true, nil}
	case "job SizesByAccountAndWCKey":
		return &report{"Job Sizes", []head{{"Account", 9, "account", ""}}, "accounts acctasparent flatview gid grouping jobs nodes partitions printjobcount users wckeys", true, nil}
	case "job SizesByWCKey":
		return &report{"Job Sizes by Wckey", []head{{"Wckey", 9, "wckey", ""}}, "gid grouping jobs nodes partitions printjobcount users wckeys", true, nil}
	case "reservation Utilization":
		return &report{"Reservation Utilization", reservationHeads(), "names nodes", false, (*useReport).reservations}
	}
	return &report{"Top 10 Users", []head{cluster, user, proper, account, {"Partition", 15, "partition", ""}, used, energy}, "accounts users group topcount", true, (*useReport).top}
}

func utilizationHeads() []head {
	return []head{{"Cluster", 9, "cluster", ""}, {"Allocated", 8, "allocated", ""}, {"Down", 8, "down", ""}, {"PLND Down", 8, "planneddown", "plnddown"},
		{"Idle", 8, "idle", ""}, {"Planned", 8, "planned", "reserved"}, {"Reported", 8, "reported", ""}, {"Over Comm", 9, "overcommitted", ""}}
}

// optionalReportFields lists the columns that are shown only if format= names them.
const reportFieldsByName = "overcommitted nodes totaltime trescount trestime"

func reservationHeads() []head {
	return []head{{"Cluster", 9, "cluster", ""}, {"Name", 9, "name", ""}, {"Start", 19, "start", ""}, {"End", 19, "end", ""}, {"TRES Name", 14, "tresname", ""},
		{"Allocated", 20, "allocated", ""}, {"Idle", 20, "idle", ""},
		{"Nodes", 15, "nodes", ""}, {"TotalTime", 9, "totaltime", ""}, {"TRES count", 10, "trescount", "count"}, {"TRES Time", 9, "trestime", "cputime"}}
}

// SreportFlags returns the options of sreport(1), apart from those in TableFlags.
func SreportFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "all_clusters", Short: 'a', Note: cli.OneCluster},
		{Name: "cluster", Short: 'M', Arg: opt.RequiredArg, ArgName: "LIST", Help: "same as --clusters"},
		{Name: "clusters", Short: 'M', Arg: opt.RequiredArg, ArgName: "LIST", Help: cli.HelpClusters},
		{Name: "federation", Note: cli.OneCluster},
		{Name: "local", Note: cli.OneCluster},
		{Name: "quiet", Short: 'Q', Help: "ignored: there are no informational messages"},
		{Name: "time", Short: 't', Arg: opt.RequiredArg, ArgName: "UNIT", Help: "time unit: Seconds, Minutes (default), Hours, Percent, SecPer, MinPer or HourPer"},
		{Name: "tres", Short: 'T', Arg: opt.RequiredArg, ArgName: "LIST", Help: "report these TRES, or \"all\" (default: cpu)"},
		{Name: "verbose", Short: 'v', Note: cli.Wordy},
	}
}

// sreportHelp returns all options, reports and report arguments of sreport.
func sreportHelp() cli.Help {
	return cli.Help{
		Usage:   "[OPTIONS...] [TYPE REPORT [ARGUMENTS...]]",
		Summary: "Report resource usage from the job history. Without a report, read commands from standard input.",
		Flags:   slices.Concat(SreportFlags(), TableOptionFlags('n', 0)),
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
	o, rest, code := tableFlags(in, sreportHelp())
	if code != 0 || o.stop {
		return code
	}
	if tres, ok := in.Getenv("SREPORT_TRES"); ok && !o.has("tres") {
		o.flags["tres"] = tres
	}
	if code := in.OwnCluster(in.Env("SREPORT_CLUSTER")); code != 0 {
		return code
	}
	if len(rest) == 0 {
		return reportDialogue(in, o)
	}
	return reportCommand(in, rest, o)
}

// runSreportInteractive runs sreport's interactive mode.
func reportDialogue(in *cli.Invocation, o *tableOptions) int {
	return in.Dialogue(func(words []string) int {
		w := strings.ToLower(words[0])
		switch {
		case w == "parsable", w == "parsable2", w == "nonparsable":
			o.after = w == "parsable"
			o.between = w == "parsable2"
		case len(w) >= 3 && strings.HasPrefix("time", w) && len(words) > 1:
			o.flags["time"] = words[1]
		case w == "quiet", w == "verbose", w == "local":
		case len(w) >= 4 && strings.HasPrefix("version", w):
			cli.PrintVersion(in)
		default:
			own := *o // format= applies to one command only
			return reportCommand(in, words, &own)
		}
		return 0
	})
}

// runReport builds and prints one report and returns the exit code.
func reportCommand(in *cli.Invocation, rest []string, o *tableOptions) int {
	rep, err := reportOf(rest)
	var none noReport
	if errors.As(err, &none) {
		fmt.Fprintln(in.Stderr, none)
		return 1
	}
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	r := &useReport{spec: rep, words: map[string]string{}, widths: map[string]uint64{}}
	from, to, err := r.read(in, rest[2:], o)
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	if code := in.OwnCluster(r.cluster); code != 0 {
		return code
	}
	if rep.rows == nil {
		return sizes(in, r, from, to, o)
	}
	c, err := in.Connect()
	if err != nil {
		return in.LoadFailed(in.Name, err)
	}
	defer c.Close()
	if err := cli.Read(c, api.MethodUse, &api.UseQuery{From: job.TimeOf(from), To: job.TimeOf(to), Reserved: rep.title == "Reservation Utilization"}, &r.use); err != nil {
		return in.LoadFailed(in.Name, err)
	}
	if !r.chooseTRES() {
		fmt.Fprintln(in.Stderr, "sreport: fatal: No valid TRES given")
		return 1
	}
	r.proper = cli.ProperNames
	return printReport(in, r, rep.rows(r), o)
}

// parseArgs applies the options and the arguments after the report name, and returns the report's
// period.
func (r *useReport) read(in *cli.Invocation, list []string, o *tableOptions) (from, to time.Time, err error) {
	now := in.Now()
	r.zone = now.Location()
	y, m, d := now.Date()
	from = time.Date(y, m, d-1, 0, 0, 0, 0, now.Location())
	to = time.Date(y, m, d, 0, 0, 0, 0, now.Location())
	var unknown error
	if r.unit, unknown = timeUnitOf(o.flags["time"]); unknown != nil { // fall back to minutes, as Slurm does
		fmt.Fprintln(in.Stderr, unknown)
		r.unit, _ = timeUnitOf("")
	}
	r.byTRES = o.has("tres")
	r.tres = []string{"cpu"}
	if r.byTRES {
		r.tres = cli.Words(strings.ToLower(o.flags["tres"]))
	}
	for _, w := range list {
		key, value, valued := strings.Cut(w, "=")
		key = strings.ToLower(key)
		if key == "acct" && valued {
			key = "accounts"
		}
		switch {
		case key != "" && valued && strings.HasPrefix("start", key):
			from, err = slurm.ParseTime(value, now, slurm.Past)
		case key != "" && valued && strings.HasPrefix("end", key):
			to, err = slurm.ParseTime(value, now, slurm.Past)
		case key != "" && valued && strings.HasPrefix("clusters", key):
			r.cluster = value
		case key != "" && !valued && strings.HasPrefix("all_clusters", key): // there is only one cluster
		case key != "" && valued && strings.HasPrefix("format", key):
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
			r.words[name] = value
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
func (r *useReport) chooseTRES() bool {
	known := []string{"cpu", "mem", "energy", "node", "billing", "fs/disk", "vmem", "pages"} // in the order of "sacctmgr show tres"
	for i := range r.use.Parts {
		if name := r.use.Parts[i].Resource; !slices.Contains(known, name) && !strings.Contains(name, ":") {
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
func printReport(in *cli.Invocation, r *useReport, t *api.Table, o *tableOptions) int {
	chosen := r.columnHeads(o.format == "")
	if o.format != "" {
		var err error
		if chosen, err = chooseHeads(chosen, o.format); err != nil {
			fmt.Fprintf(in.Stderr, " %s\n", strings.TrimSpace(err.Error()))
			return 1
		}
	}
	if !o.noHeader {
		what := r.what() + " "
		if r.unit.per == 0 {
			what = ""
		}
		reportTitle(in, r, "Usage reported in "+what+r.unit.words())
	}
	printTable(in, chosen, t, o)
	return 0
}

func reportTitle(in *cli.Invocation, r *useReport, second string) {
	const layout = "2006-01-02T15:04:05"
	rule := strings.Repeat("-", 80)
	length := ""
	if r.spec.seconds {
		length = fmt.Sprintf(" (%d secs)", (r.use.To-r.use.From)/1000)
	}
	title := r.spec.title
	if n := r.words["topcount"]; strings.HasPrefix(n, "-") {
		title = strings.Replace(title, "10", "ALL", 1)
	} else if n != "" {
		title = strings.Replace(title, "10", n, 1)
	}
	fmt.Fprintf(in.Stdout, "%s\n%s %s - %s%s\n%s\n%s\n", rule, title, r.use.From.Std().In(r.zone).Format(layout),
		(r.use.To - 1000).Std().In(r.zone).Format(layout), length, second, rule)
}

// resourceLabel returns "CPU" or "TRES" for the "Usage reported in" line.
func (r *useReport) what() string {
	if r.byTRES || r.spec.title == "Reservation Utilization" {
		return "TRES"
	}
	return "CPU"
}

// sizedColumns returns the report's columns, each wide enough for its largest value. With
// defaultsOnly it omits those that appear only if format= names them.
func (r *useReport) columnHeads(standard bool) []head {
	heads := slices.Clone(r.spec.heads)
	isReservation := r.spec.title == "Reservation Utilization"
	if standard {
		heads = slices.DeleteFunc(heads, func(h head) bool { return slices.Contains(strings.Fields(reportFieldsByName), h.field) })
	}
	if standard && (!r.partitions || r.byTRES) {
		heads = slices.DeleteFunc(heads, func(h head) bool { return h.field == "partition" })
	}
	if r.byTRES && !isReservation {
		at := slices.IndexFunc(heads, func(h head) bool { return h.field == "used" || h.field == "allocated" })
		if at >= 0 {
			heads = slices.Insert(heads, at, head{"TRES Name", 14, "tresname", ""})
		}
		if standard { // with -T, energy is a row like any other TRES
			heads = slices.DeleteFunc(heads, func(h head) bool { return h.field == "energy" })
		}
	}
	showsAmountAndPercent := r.unit.percent && r.unit.per > 0
	_, tree := r.words["tree"]
	for i := range heads {
		h := &heads[i]
		switch {
		case h.field == "account" && tree:
			h.width = -20
		case slices.Contains([]string{"used", "energy", "allocated", "down", "planneddown", "idle", "planned", "reported"}, h.field) && !isReservation:
			h.width = r.unit.width(r.widths[h.field])
		case showsAmountAndPercent && (h.field == "allocated" || h.field == "idle"):
			h.width = 29
		}
	}
	return heads
}

// formatAmount formats seconds, out of total, in the report's unit and records the field's largest
// value.
func (r *useReport) amount(field string, seconds, whole uint64) string {
	r.widths[field] = max(r.widths[field], seconds)
	return r.unit.text(seconds, whole)
}

// breakdown returns how a resource's time divides into allocated, down, idle and so on. It is all
// zero for an unknown resource.
func (r *useReport) parts(resource string) *api.UseParts {
	for i := range r.use.Parts {
		if r.use.Parts[i].Resource == resource {
			return &r.use.Parts[i]
		}
	}
	return &api.UseParts{Resource: resource}
}

// timeUnit is the output unit selected with -t.
type timeUnit struct {
	per     float64 // seconds per unit; 0 shows only the percentage
	percent bool
	name    string
}

// parseTimeUnit parses the value of -t. The empty string means minutes.
func timeUnitOf(word string) (timeUnit, error) {
	units := []struct {
		word  string
		least int
		unit  timeUnit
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
		if len(word) >= u.least && strings.HasPrefix(u.word, word) {
			return u.unit, nil
		}
	}
	return timeUnit{}, fmt.Errorf("unknown time format %s", word)
}

func (u timeUnit) words() string { return u.name }

// format formats seconds rounded to the nearest unit, as a percentage of total, or both.
func (u timeUnit) text(seconds, whole uint64) string {
	part := fmt.Sprintf("%.2f%%", float64(seconds)/float64(max(1, whole))*100)
	switch {
	case u.per == 0:
		return part
	case u.percent:
		return fmt.Sprintf("%.0f(%s)", float64(seconds)/u.per, part)
	}
	return strconv.FormatFloat(float64(seconds)/u.per, 'f', 0, 64)
}

// width returns the column width that Slurm uses for values up to seconds.
func (u timeUnit) width(seconds uint64) int {
	width := 8
	for order := uint64(100_000_000); seconds >= order && width < 19; order *= 10 {
		width++
	}
	if u.percent && u.per > 0 {
		width += 9
	}
	return width
}
