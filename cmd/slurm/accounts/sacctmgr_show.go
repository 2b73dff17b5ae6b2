package accounts

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/control"
	"muster/internal/setof"
	"muster/job"
)

// timeColumns maps the columns that hold timestamps to the text shown for an unset time.
func timeColumns() map[string]string {
	return map[string]string{"time": "Unknown", "timestart": "Unknown", "timeend": "Unknown"}
}

// setPeriod parses start= and end= of a history listing. Without a start, events are listed from
// the beginning of the previous day, as in Slurm, and transactions without limit.
func (q *showQuery) setPeriod(in *cli.Invocation, start, end string) error {
	now := in.Now()
	overridesPeriod := start != "" || q.allTime || q.onlyOpen || q.conditions["state"] != nil
	if q.entity == "event" && !overridesPeriod {
		q.from = job.NewTime(time.Date(now.Year(), now.Month(), now.Day()-1, 0, 0, 0, 0, now.Location()))
	}
	for _, t := range []struct {
		text string
		to   *job.Time
	}{{start, &q.from}, {end, &q.to}} {
		if t.text == "" {
			continue
		}
		at, err := slurm.ParseTime(t.text, now, slurm.Past)
		if err != nil {
			return err
		}
		*t.to = job.NewTime(at)
	}
	return nil
}

// appendUIDs rewrites the user column of an event table as name(uid).
func appendUIDs(t *api.Table) {
	at := cli.ColumnIndex(t, "user")
	uids := make(map[string]string)
	for i := range t.Rows {
		name := t.Rows[i].Values[at]
		if _, ok := uids[name]; !ok && name != "" {
			if a, err := cli.LookupUser(name, 0); err == nil {
				uids[name] = "(" + strconv.FormatUint(uint64(a.UID), 10) + ")"
			}
		}
		t.Rows[i].Values[at] += uids[name]
	}
}

// formatTimes converts the timestamps in t from Unix seconds to this host's time zone and format.
func formatTimes(in *cli.Invocation, t *api.Table) error {
	timeFormat, err := slurm.NewTimeFormat(in.Env(slurm.TimeFormatEnv), in.Now())
	if err != nil {
		return err
	}
	for at, field := range t.Fields {
		unsetText, ok := timeColumns()[field]
		if !ok {
			continue
		}
		for i := range t.Rows {
			s, _ := strconv.ParseInt(t.Rows[i].Values[at], 10, 64)
			t.Rows[i].Values[at] = string(timeFormat.Append(nil, job.Time(s*1000), unsetText))
		}
	}
	return nil
}

// showConfiguration implements "sacctmgr show configuration", which prints the accounting-related
// settings under Slurm's names.
func showConfiguration(in *cli.Invocation) int {
	var reply api.ConfigReply
	if code := cli.FetchOrReport(in, "Error with request", api.MethodConfig, nil, &reply); code != 0 {
		return code
	}
	fmt.Fprintf(in.Stdout, "Configuration data as of %s\n", cli.FormatISOTime(reply.Now, in.Now()))
	for _, p := range reply.Pairs {
		prefixes := []string{"Accounting", "ClusterName", "Priority", "PrivateData", "SLURM_VERSION", "TrackWCKey"}
		if slices.ContainsFunc(prefixes, func(s string) bool { return strings.HasPrefix(p.Key, s) }) {
			fmt.Fprintf(in.Stdout, "%-22s = %s\n", p.Key, p.Value)
		}
	}
	return 0
}

// showStats implements "sacctmgr show stats" with the RPC statistics of the controller that
// responds. There is no separate accounting daemon and no rollup to report on.
func showStats(in *cli.Invocation) int {
	var s api.StatsReply
	if code := cli.FetchOrReport(in, "Error with request", api.MethodStats, nil, &s); code != 0 {
		return code
	}
	stars := strings.Repeat("*", 67)
	formatTime := func(t job.Time) string {
		return fmt.Sprintf("%s (%d)", time.Unix(t.Unix(), 0).In(in.Now().Location()).Format(control.SdiagTimeLayout), t.Unix())
	}
	fmt.Fprintf(in.Stdout, "%s\nsacctmgr show stats output at %s\nData since                    %s\nAll statistics are in microseconds\n%s\n\n", stars, formatTime(s.Now), formatTime(s.Started), stars)
	fmt.Fprintln(in.Stdout, "Remote Procedure Call statistics by message type")
	for _, c := range slurm.RPCs(s.Calls) {
		if c.IsAccounting() {
			fmt.Fprintf(in.Stdout, "\t%-24s (%5d) count:%-6d ave_time:%-6d total_time:%d\n", c.Name, c.Type, c.Count, c.Mean(), c.Time)
		}
	}
	fmt.Fprintln(in.Stdout, "\nRemote Procedure Call statistics by user")
	for _, u := range s.Users {
		fmt.Fprintf(in.Stdout, "\t%-19s (%10d) count:%-6d ave_time:%-6d total_time:%d\n", u.User, u.UID, u.Count, control.Mean(u.Sum, u.Count), u.Sum)
	}
	return 0
}

// addUserProblems adds to the table of problems the users that this host cannot resolve to a UID,
// and those without an association.
func addUserProblems(in *cli.Invocation, problems *api.Table) int {
	users, ok, code := in.FetchTable("user")
	if !ok {
		return code
	}
	assocs, ok, code := in.FetchTable("ownassoc")
	if !ok {
		return code
	}
	associated := setof.List(columnValues(assocs, "user"))
	known := cli.FullNames(columnValues(users, "user"))
	for _, name := range columnValues(users, "user") {
		if _, hasUID := known[name]; !hasUID {
			problems.Rows = append(problems.Rows, api.TableRow{Values: []string{"", "", name, "User does not have a uid"}})
		} else if !associated[name] {
			problems.Rows = append(problems.Rows, api.TableRow{Values: []string{"", "", name, "User has no Associations"}})
		}
	}
	return 0
}

// columnValues returns the values of one column of t.
func columnValues(t *api.Table, field string) []string {
	at := cli.ColumnIndex(t, field)
	values := make([]string, len(t.Rows))
	for i := range t.Rows {
		values[i] = t.Rows[i].Values[at]
	}
	return values
}

// applyEntityCondition applies a condition that is specific to q's entity and reports whether p
// was one. is reports whether p's name abbreviates the given name.
func (q *showQuery) applyEntityCondition(p *api.Pair, is func(name string, minLen int) bool) bool {
	type condition struct {
		name   string
		minLen int
		column string
	}
	columns := map[string][]condition{
		"event":       {{"node", 1, "nodename"}, {"reason", 1, "reason"}, {"state", 4, "state"}, {"user", 1, "user"}},
		"transaction": {{"account", 3, "accounts"}, {"action", 4, "action"}, {"actor", 4, "actor"}, {"user", 1, "users"}},
		"reservation": {{"name", 1, "name"}},
		"tre":         {{"type", 1, "type"}, {"name", 1, "name"}, {"id", 1, "id"}},
		"wckey":       {{"name", 1, "wckey"}, {"wckey", 1, "wckey"}, {"user", 1, "user"}},
		"user":        {{"defaultaccount", 8, "defaccount"}, {"adminlevel", 2, "adminlevel"}},
		"account":     {{"description", 1, "descr"}, {"organization", 1, "org"}},
		"qos":         {{"description", 1, "description"}, {"id", 1, "id"}, {"preemptmode", 8, "preemptmode"}},
		"association": {{"parent", 1, "parentname"}, {"defaultqos", 8, "defaultqos"}, {"qo", 1, "qos"}, {"id", 1, "id"}},
	}[q.entity]
	if q.entity == "event" {
		switch {
		case is("condflag", 5) && strings.EqualFold(p.Value, "open"):
			q.onlyOpen = true
			return true
		case is("event", 2):
			q.conditions = addCondition(q.conditions, "event", p.Value)
			return true
		}
	}
	if slices.Contains([]string{"event", "instance", "transaction", "reservation"}, q.entity) {
		switch {
		case is("start", 4), is("time_start", 6):
			q.start = p.Value
			return true
		case is("end", 1), is("time_end", 6):
			q.end = p.Value
			return true
		}
	}
	for _, c := range columns {
		if is(c.name, c.minLen) {
			q.conditions = addCondition(q.conditions, c.column, p.Value)
			return true
		}
	}
	return false
}

func addCondition(to map[string][]string, column, values string) map[string][]string {
	if to == nil {
		to = map[string][]string{}
	}
	to[column] = append(to[column], cli.SplitList(values)...)
	return to
}

// filterHistory applies the query to events, transactions, reservations, TRES or wckeys. Reasons
// and actions match by substring.
func (q *showQuery) filterHistory(t *api.Table) {
	if len(q.names) > 0 {
		cli.FilterRows(t, map[string]string{"wckey": "wckey", "reservation": "name", "event": "nodename"}[q.entity], q.names)
	}
	onlyOpen := q.onlyOpen || q.start == "" && q.conditions["state"] != nil
	if q.entity == "event" && onlyOpen {
		end := cli.ColumnIndex(t, "timeend")
		t.Rows = slices.DeleteFunc(t.Rows, func(r api.TableRow) bool { return r.Values[end] != "" })
	}
	for field, values := range q.conditions {
		if field != "reason" && field != "action" {
			cli.FilterRows(t, field, values)
			continue
		}
		at := cli.ColumnIndex(t, field)
		t.Rows = slices.DeleteFunc(t.Rows, func(r api.TableRow) bool {
			return !slices.ContainsFunc(values, func(v string) bool {
				normalize := func(s string) string { return strings.ToLower(strings.ReplaceAll(s, " ", "")) }
				return strings.Contains(normalize(r.Values[at]), normalize(v))
			})
		})
	}
}

// singleTRESColumn is a column such as GrpCPUs that shows one resource of a TRES limit.
type singleTRESColumn struct {
	column   column
	list     string // field that holds the TRES list
	resource string
}

func singleTRESColumns() []singleTRESColumn {
	return []singleTRESColumn{
		{column{"GrpCPUs", 8, "grpcpus", ""}, "grptres", "cpu"}, {column{"GrpNodes", 8, "grpnodes", ""}, "grptres", "node"}, {column{"GrpMem", 8, "grpmemory", ""}, "grptres", "mem"},
		{column{"GrpCPUMins", 11, "grpcpumins", ""}, "grptresmins", "cpu"}, {column{"GrpCPURunMins", 13, "grpcpurunmins", ""}, "grptresrunmins", "cpu"},
		{column{"MaxCPUs", 8, "maxcpus", "maxcpusperjob"}, "maxtres", "cpu"}, {column{"MaxNodes", 8, "maxnodes", "maxnodesperjob"}, "maxtres", "node"},
		{column{"MaxCPUMins", 11, "maxcpumins", "maxcpuminsperjob"}, "maxtresmins", "cpu"},
		{column{"MaxCPUsPU", 9, "maxcpuspu", "maxcpusperuser"}, "maxtrespu", "cpu"}, {column{"MaxNodesPU", 10, "maxnodespu", "maxnodesperuser"}, "maxtrespu", "node"},
	}
}

// addSingleTRESColumns adds to t the single-resource columns whose TRES list it has.
func addSingleTRESColumns(t *api.Table) {
	for _, s := range singleTRESColumns() {
		at := cli.ColumnIndex(t, s.list)
		if at < 0 {
			continue
		}
		t.Fields = append(t.Fields, s.column.field)
		for i := range t.Rows {
			value := ""
			for _, item := range cli.SplitList(t.Rows[i].Values[at]) {
				if name, n, _ := strings.Cut(item, "="); name == s.resource {
					value = n
				}
			}
			t.Rows[i].Values = append(t.Rows[i].Values, value)
		}
	}
}

// addIDColumns adds the numeric ID columns to a table of associations or QOS.
func addIDColumns(t *api.Table) {
	account := cli.ColumnIndex(t, "account")
	user := cli.ColumnIndex(t, "user")
	partition := cli.ColumnIndex(t, "partition")
	qos := cli.ColumnIndex(t, "qos")
	switch name := cli.ColumnIndex(t, "name"); {
	case account >= 0 && user >= 0 && partition >= 0:
		t.Fields = append(t.Fields, "id", "qosraw")
		for i := range t.Rows {
			v := t.Rows[i].Values
			var raw []string
			if qos >= 0 {
				for _, q := range cli.SplitList(v[qos]) {
					raw = append(raw, strconv.FormatInt(slurm.QOSID(q), 10))
				}
			}
			t.Rows[i].Values = append(v, strconv.FormatInt(slurm.AssociationID(v[account], v[user], v[partition]), 10), strings.Join(raw, ","))
		}
	case name >= 0 && cli.ColumnIndex(t, "gracetime") >= 0: // QOS
		t.Fields = append(t.Fields, "id")
		for i := range t.Rows {
			v := t.Rows[i].Values
			t.Rows[i].Values = append(v, strconv.FormatInt(slurm.QOSID(v[name]), 10))
		}
	}
}

// addAccountDetails adds the description and organization from accounts to a table of
// associations.
func addAccountDetails(t, accounts *api.Table) {
	name := cli.ColumnIndex(accounts, "account")
	account := cli.ColumnIndex(t, "account")
	if name < 0 || account < 0 {
		return
	}
	for _, field := range []string{"descr", "org"} {
		from := cli.ColumnIndex(accounts, field)
		if from < 0 || cli.ColumnIndex(t, field) >= 0 {
			continue
		}
		texts := make(map[string]string, len(accounts.Rows))
		for _, r := range accounts.Rows {
			texts[r.Values[name]] = r.Values[from]
		}
		t.Fields = append(t.Fields, field)
		for i := range t.Rows {
			t.Rows[i].Values = append(t.Rows[i].Values, texts[t.Rows[i].Values[account]])
		}
	}
}
