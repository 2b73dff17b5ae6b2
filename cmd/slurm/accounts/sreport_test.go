package accounts

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/job"
)

// recordedUsage returns the usage behind reports recorded from Slurm 26.05: 18 CPU-hours of two
// users in an account tree, on nodes that were down for part of a four-hour period.
func recordedUsage() api.UsageReply {
	cpu := func(minutes uint64) []api.UsageAmount { return []api.UsageAmount{{Name: "cpu", Seconds: minutes * 60}} }
	from := job.NewTime(time.Date(2026, 11, 30, 20, 0, 0, 0, time.UTC))
	return api.UsageReply{
		Cluster: "peer", Zone: "UTC", From: from, To: from + 14_400_000,
		Rows: []api.UsageRow{{Account: "chem", User: "bob", QOS: "a", Allocated: cpu(300)}, {Account: "chem", User: "bob", QOS: "b", Allocated: cpu(90)},
			{Account: "optics", User: "alice", QOS: "normal", WCKey: "w", Allocated: cpu(694)}},
		Utilization: []api.Utilization{
			{Resource: "cpu", Allocated: 1084 * 60, Down: 1158 * 60, Idle: 726 * 60, Planned: 1796 * 60, Reported: 4764 * 60, Overcommitted: 300 * 60},
			{Resource: "gres/gpu", Allocated: 4 * 3600, Down: 5 * 3600, Idle: 3600, Reported: 10 * 3600},
			{Resource: "mem", Down: 154_418 * 3600, Idle: 321_956 * 3600, Reported: 476_373 * 3600},
		},
		Events: []api.UsageEvent{
			{Kind: "RESERVED", Name: "short", From: from + 1_847_000, To: from + 1_967_000, Resources: []api.UsageAmount{{Name: "cpu", Seconds: 8}}, Allocated: []api.UsageAmount{{Name: "cpu", Seconds: 124}}, Nodes: []string{"n01"}},
			{Kind: "RESERVED", Name: "runs", From: from + 1_847_000, To: from + 3_647_000, Resources: []api.UsageAmount{{Name: "cpu", Seconds: 8}}, Allocated: []api.UsageAmount{{Name: "cpu", Seconds: 744}}, Nodes: []string{"n02"}},
			{Kind: "RESERVED", Name: "cores", From: from + 1_847_000, To: from + 1_848_000, Resources: []api.UsageAmount{{Name: "cpu", Seconds: 4}}, Allocated: []api.UsageAmount{{Name: "cpu"}}, Nodes: []string{"n03"}},
		},
		Accounts: []api.UsageAccount{{Name: "root"}, {Name: "chem", Parent: "root"}, {Name: "physics", Parent: "root"}, {Name: "optics", Parent: "physics"}},
	}
}

// renderReport returns the output of an sreport command line for recordedUsage.
func renderReport(t *testing.T, line string) string {
	t.Helper()
	var out, errs bytes.Buffer
	in := &cli.Invocation{Name: "sreport", Args: strings.Fields(line), Stdout: bufio.NewWriter(&out), Stderr: &errs, Now: func() time.Time { return time.Now().UTC() },
		Getenv: func(string) (string, bool) { return "", false }}
	o, rest, code := parseTableOptions(in, sreportHelp())
	if code != 0 {
		t.Fatalf("%s: %s", line, errs.String())
	}
	rep, err := findReport(rest)
	if err != nil {
		t.Fatal(err)
	}
	r := &usageReport{spec: rep, args: map[string]string{}, maxSeconds: map[string]uint64{}, usage: recordedUsage()}
	if _, _, err := r.parseArgs(in, rest[2:], o); err != nil {
		t.Fatal(err)
	}
	if code := printReport(in, r, rep.rows(r), o); code != 0 {
		t.Fatalf("%s: exit code %d: %s", line, code, errs.String())
	}
	in.Stdout.Flush()
	return out.String()
}

// The default AccountUtilizationByUser, TopUsage and the utilization in hours are Slurm's output
// for the same usage. The other cases use Slurm's columns with numbers derived from these. (For
// the tree in hours Slurm printed 22.76% and 7; this usage is known only in whole minutes and
// gives 22.75% and 6.)
func TestReports_MatchSlurm(t *testing.T) {
	for line, want := range map[string][]string{
		"cluster AccountUtilizationByUser": {
			"--------------------------------------------------------------------------------",
			"Cluster/Account/User Utilization 2026-11-30T20:00:00 - 2026-11-30T23:59:59 (14400 secs)",
			"Usage reported in CPU Minutes",
			"--------------------------------------------------------------------------------",
			"  Cluster         Account     Login     Proper Name     Used   Energy ",
			"--------- --------------- --------- --------------- -------- -------- ",
			"     peer            root                               1084        0 ",
			"     peer            chem                                390        0 ",
			"     peer            chem       bob                      390        0 ",
			"     peer         physics                                694        0 ",
			"     peer          optics                                694        0 ",
			"     peer          optics     alice                      694        0 ",
		},
		"-n cluster AccountUtilizationByUser tree -t hourper": {
			"     peer root                                                  18(22.75%)          0(0.00%) ",
			"     peer  chem                                                   6(8.19%)          0(0.00%) ",
			"     peer   chem                     bob                          6(8.19%)          0(0.00%) ",
			"     peer  physics                                              12(14.57%)          0(0.00%) ",
			"     peer   optics                                              12(14.57%)          0(0.00%) ",
			"     peer    optics                alice                        12(14.57%)          0(0.00%) ",
		},
		"-P -n user top":                             {"peer|alice||optics|694|0", "peer|bob||chem|390|0"},
		"-P -n user top topcount=1":                  {"peer|alice||optics|694|0"},
		"-P -n cluster userutil users=bob":           {"peer|bob||chem|390|0"},
		"-P -n cluster userutilizationbywckey":       {"peer|alice||w|694"},
		"-P -n cluster wckeyutil wckeys=w":           {"peer|w|||694", "peer|w|alice||694"},
		"-P -n -t percent cluster utilization":       {"peer|22.75%|24.31%|0.00%|15.24%|37.70%|100.00%"},
		"-P cluster utilization format=cluster,down": {"--------------------------------------------------------------------------------", "Cluster Utilization 2026-11-30T20:00:00 - 2026-11-30T23:59:59", "Usage reported in CPU Minutes", "--------------------------------------------------------------------------------", "Cluster|Down", "peer|1158"},
		"-T cpu,mem,gres/gpu -t hours cluster utilization": {
			"--------------------------------------------------------------------------------",
			"Cluster Utilization 2026-11-30T20:00:00 - 2026-11-30T23:59:59",
			"Usage reported in TRES Hours",
			"--------------------------------------------------------------------------------",
			"  Cluster      TRES Name Allocate      Down PLND Dow       Idle  Planned   Reported ",
			"--------- -------------- -------- --------- -------- ---------- -------- ---------- ",
			"     peer            cpu       18        19        0         12       30         79 ",
			"     peer            mem        0    154418        0     321956        0     476373 ",
			"     peer       gres/gpu        4         5        0          1        0         10 ",
		},
		"-P -n cluster utilization format=cluster,overcommitted clusters=peer": {"peer|300"},
		"-P -n cluster AccountUtilizationByQOS": {"peer|root|a|300|0", "peer|root|b|90|0", "peer|root|normal|694|0", "peer|chem|a|300|0", "peer|chem|b|90|0",
			"peer|physics|normal|694|0", "peer|optics|normal|694|0"},
		"-n cluster AccountUtilizationByQOS tree accounts=physics all_clusters format=account,qos,used": {"physics                    normal      694 ", " optics                    normal      694 "},
		// Output of Slurm 22.05.8 for a reservation that had been shortened and was still active.
		"-t hourper reservation utilization names=runs,short": {
			"--------------------------------------------------------------------------------",
			"Reservation Utilization 2026-11-30T20:00:00 - 2026-11-30T23:59:59",
			"Usage reported in TRES Hours/Percentage of Total",
			"--------------------------------------------------------------------------------",
			"  Cluster      Name               Start                 End      TRES Name                     Allocated                          Idle ",
			"--------- --------- ------------------- ------------------- -------------- ----------------------------- ----------------------------- ",
			"     peer      runs 2026-11-30T20:30:47 2026-11-30T21:00:47            cpu                      0(5.17%)                     4(94.83%) ",
			"     peer     short 2026-11-30T20:30:47 2026-11-30T20:32:47            cpu                     0(12.92%)                     0(87.08%) ",
		},
		"-P -n -t seconds reserv util nodes=n0[1-2] format=name,nodes,totaltime,trescount,trestime,allocated": {"runs|n02|00:30:00|8|04:00:00|744", "short|n01|00:02:00|8|00:16:00|124"},
	} {
		got := strings.Split(strings.TrimSuffix(renderReport(t, line), "\n"), "\n")
		if !slices.Equal(got, want) {
			t.Errorf("sreport %s:\n%s\nwant\n%s", line, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

// TopUsage has a row and a column for partition-specific associations, if there are any.
func TestTopUsageByPartition(t *testing.T) {
	r := &usageReport{spec: newReportSpec("user TopUsage"), args: map[string]string{}, maxSeconds: map[string]uint64{}, tres: []string{"cpu"}, unit: timeUnit{seconds: 1}}
	row := func(partition string, seconds uint64) api.UsageRow {
		return api.UsageRow{Account: "lab", User: "ann", Partition: partition, Allocated: []api.UsageAmount{{Name: "cpu", Seconds: seconds}}}
	}
	r.usage.Rows = []api.UsageRow{row("gpu", 60), row("main", 120), row("short", 120)}
	for _, of := range []string{"", "gpu"} {
		want := []string{"300"}
		if of != "" {
			r.usage.Partitioned = []api.UsagePartition{{Account: "lab", User: "ann", Partition: of}}
			want = []string{"240", "gpu 60"}
		}
		table := r.topUsers()
		got := []string(nil)
		for _, l := range table.cells {
			got = append(got, strings.TrimSpace(l[slices.Index(table.fields, "partition")]+" "+l[slices.Index(table.fields, "used")]))
		}
		shown := slices.ContainsFunc(r.sizedColumns(true), func(h column) bool { return h.field == "partition" })
		if !slices.Equal(got, want) || shown != (of != "") {
			t.Errorf("with an association for %q: %q, want %q; the column is shown: %t", of, got, want, shown)
		}
	}
}

func TestReportArguments(t *testing.T) {
	for word, want := range map[string]string{
		"topcount=3":   "",
		"topcount=0":   "Invalid topcount",
		"topcount=-1":  "",
		"topcount=ten": "Invalid topcount",
		"topcount=":    "Invalid topcount",
		"bottom=3":     "Unknown condition: bottom=3",
	} {
		rep, err := findReport([]string{"user", "top"})
		if err != nil {
			t.Fatal(err)
		}
		in := &cli.Invocation{Name: "sreport", Now: time.Now}
		r := &usageReport{spec: rep, args: map[string]string{}, maxSeconds: map[string]uint64{}}
		_, _, err = r.parseArgs(in, []string{word}, &tableOptions{})
		if got := fmt.Sprint(err); want == "" && err != nil || want != "" && !strings.Contains(got, want) {
			t.Errorf("%s: %v, want %q", word, err, want)
		}
	}
}

// Jobs are grouped into columns by CPU count, and an account's totals include its subaccounts.
func TestJobSizeReport(t *testing.T) {
	use := recordedUsage()
	use.Sizes = []api.UsageBySize{{Account: "chem", CPUs: 49, Jobs: 1, Allocated: 49 * 600}, {Account: "chem", CPUs: 50, Jobs: 1, Allocated: 50 * 120}, {Account: "optics", CPUs: 1000, Jobs: 1, Allocated: 1000 * 60}}
	for _, c := range []struct {
		words map[string]string
		want  []string
	}{
		{map[string]string{}, []string{"peer|root|490|100|0|0|1000|1590|100.00%"}},
		{map[string]string{"flatview": ""}, []string{"peer|chem|490|100|0|0|0|590|37.11%", "peer|optics|0|0|0|0|1000|1000|62.89%"}},
		{map[string]string{"accounts": "physics"}, []string{"peer|physics|0|0|0|0|1000|1000|100.00%"}},
		{map[string]string{"acctasparent": ""}, []string{"peer|chem|490|100|0|0|0|590|37.11%", "peer|physics|0|0|0|0|1000|1000|62.89%"}},
		{map[string]string{"acctasparent": "", "accounts": "physics"}, []string{"peer|optics|0|0|0|0|1000|1000|100.00%"}},
		{map[string]string{"grouping": "indiv"}, []string{"peer|root|490|100|1000|1590|100.00%"}},
		{map[string]string{"printjobcount": ""}, []string{"peer|root|1|1|0|0|1|3|100.00%"}},
	} {
		r := &usageReport{spec: newReportSpec("job SizesByAccount"), usage: use, args: c.words, unit: timeUnit{seconds: 60}}
		if _, ok := c.words["printjobcount"]; ok {
			r.unit.seconds = 1
		}
		var got []string
		groups, err := parseSizeGroups(c.words["grouping"])
		if err != nil {
			t.Fatal(err)
		}
		groups.collectSizes(use.Sizes)
		for _, row := range r.sizeTable(groups).cells {
			got = append(got, strings.Join(row, "|"))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%v: %q, want %q", c.words, got, c.want)
		}
	}
}

// Full names appear in the Proper Name column, which is empty for unknown users.
func TestFullNames(t *testing.T) {
	names := cli.FullNames([]string{"root", "", "no-such-user", "root"})
	if _, known := names["root"]; !known {
		t.Errorf("%v lacks root", names)
	}
	if _, known := names["no-such-user"]; known {
		t.Errorf("%v has a user that this host does not know", names)
	}
	r := &usageReport{spec: newReportSpec("cluster UserUtilizationByAccount"), usage: recordedUsage(), tres: []string{"cpu"}, unit: timeUnit{seconds: 60}, maxSeconds: map[string]uint64{},
		fullNames: func([]string) map[string]string { return map[string]string{"bob": "Bob Builder"} }}
	for _, row := range r.byUser().cells {
		if want := map[string]string{"bob": "Bob Builder"}[row[2]]; row[3] != want {
			t.Errorf("%v: real name %q, want %q", row, row[3], want)
		}
	}
}
