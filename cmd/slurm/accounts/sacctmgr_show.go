package accounts

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/control"
	"muster/internal/timezone"
	"muster/job"
	"muster/slurm"
)

// setPeriod parses start= and end= of a history listing. Without a start, events are listed from
// the beginning of the previous day, as in Slurm, and transactions without limit.
func (q *showQuery) setPeriod(in *cli.Invocation, start, end string) error {
	now := in.Now()
	overridesPeriod := start != "" || q.allTime || q.onlyOpen || q.conditions["state"] != nil
	if q.entity == "event" && !overridesPeriod {
		q.from = job.NewTime(timezone.Date(now.Year(), now.Month(), now.Day()-1, 0, 0, 0, 0, now.Location()))
	}
	for _, t := range []struct {
		text string
		to   *job.Time
	}{{start, &q.from}, {end, &q.to}} {
		if t.text == "" {
			continue
		}
		at, err := in.ParseTime(t.text, now, slurm.Past)
		if err != nil {
			return err
		}
		*t.to = job.NewTime(at)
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

// applyEntityCondition applies a condition that is specific to q's entity and reports whether p
// was one. is reports whether p's name abbreviates the given name.
func (q *showQuery) applyEntityCondition(p *api.Pair, is func(name string, minLen int) bool) bool {
	type condition struct {
		name   string
		minLen int
		column string
	}
	columns := map[string][]condition{
		"event":       {{"node", 1, "nodename"}, {"reason", 1, "reason"}, {"state", 4, "state"}, {"user", 1, "login"}},
		"transaction": {{"account", 3, "accounts"}, {"action", 4, "action"}, {"actor", 4, "actor"}, {"user", 1, "users"}},
		"reservation": {{"name", 1, "name"}},
		"resource":    {{"server", 2, "server"}, {"servertype", 7, "servertype"}, {"description", 1, "description"}},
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
