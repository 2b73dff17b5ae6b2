package sacctfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/gres"
	"muster/job"
)

const testHeader = "JobID|JobIDRaw|User|UID|Account|Partition|State|Submit|Start|End|AllocTRES|NodeList|ExitCode|Suspended|TotalCPU|UserCPU|MaxRSS|JobName"

func newTestTable(t *testing.T) *Table {
	t.Helper()
	z, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	tab, err := ParseHeader(testHeader+"\n", z)
	if err != nil {
		t.Fatal(err)
	}
	return tab
}

func TestParseJob(t *testing.T) {
	lines := []string{
		"7_3|12|ann|1001|phys|main|CANCELLED by 0|2026-07-01T12:00:00|2026-07-01T12:01:00|2026-07-01T12:11:00|billing=9,cpu=5,gres/gpu:a100=2,gres/gpu=2,mem=7.50G,node=2|n[1-2]|1:9|00:01:00||||x",
		"7_3.batch|12.batch|||phys||CANCELLED|2026-07-01T12:01:00|2026-07-01T12:01:00|2026-07-01T12:11:00|cpu=3,mem=4G,node=1|n2|0:15|||00:01.500|2048K|batch",
	}
	j, err := newTestTable(t).ParseJob(lines)
	if err != nil {
		t.Fatal(err)
	}
	if s := j.Attempt.Steps[0]; s.ID != job.BatchStep || s.CPUs != 3 || s.Nodes[0] != j.Alloc.Nodes[1].Node || j.Attempt.Result.Usage != s.Usage || s.Usage.UserUS != 1_500_000 || s.Usage.MaxRSSKB != 2048 {
		t.Errorf("step %+v", s)
	}
	a := j.Alloc
	switch {
	case j.ID != 12 || j.Array.JobID != 7 || j.Array.Task != 3:
		t.Errorf("id %d, %+v", j.ID, j.Array)
	case j.State != job.Cancelled || !j.Attempt.Result.UserCancelled || j.Attempt.Result.ExitCode != 1 || j.Attempt.Result.Signal != 9:
		t.Errorf("%s, %+v", j.State, j.Attempt.Result)
	case j.Times.Start.Std().UTC().Format(time.DateTime) != "2026-07-01 10:01:00":
		t.Errorf("start %s", j.Times.Start.Std().UTC())
	case j.Times.End-j.Times.Suspend+j.Times.PreSuspend != 9*60*1000:
		t.Errorf("wrong run time: %+v", j.Times)
	case a.CPUs != 5 || a.MemoryMB != 7680 || a.Billing != 9 || len(a.Nodes) != 2 || a.Nodes[0].CPUs+a.Nodes[1].CPUs != 5:
		t.Errorf("wrong allocation: %+v", a)
	case a.Nodes[0].GRES[0] != (job.GRESShare{Name: "gpu", Type: "a100", Count: 1}):
		t.Errorf("devices %+v", a.Nodes[0].GRES)
	}
}

func TestParseJob_Errors(t *testing.T) {
	good := "7|7|ann|1001|phys|main|COMPLETED|2026-07-01T12:00:00|2026-07-01T12:01:00|2026-07-01T12:11:00|cpu=5,node=1|n1|0:0||||1K|x"
	if _, err := newTestTable(t).ParseJob([]string{good}); err != nil {
		t.Fatal(err)
	}
	for _, c := range [][3]string{
		{"|x", "|x|y", "delimiter"}, {"COMPLETED", "DONE", "State"}, {"n1", "n[1", "NodeList"}, {"cpu=5", "cpu=five", "TRES list"},
		{"|1001|", "|-1|", "uid"}, {"2026-07-01T12:11:00", "yesterday", "end"}, {"1K", "1X", "size"}, {"7|7|", "7|seven|", "JobIDRaw"},
	} {
		if _, err := newTestTable(t).ParseJob([]string{strings.Replace(good, c[0], c[1], 1)}); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s: %v", c[1], err)
		}
	}
	if _, err := newTestTable(t).ParseJob([]string{strings.Replace(good, "COMPLETED", "RUNNING", 1)}); !errors.Is(err, ErrRunning) {
		t.Errorf("running job: got %v, want ErrRunning", err)
	}
	for _, h := range []string{"", "JobID JobIDRaw", "JobID|State", "no header|at all"} {
		if _, err := ParseHeader(h, time.UTC); err == nil {
			t.Errorf("%q was accepted as a header", h)
		}
	}
}

func TestParseTRES(t *testing.T) {
	got, err := parseTRES("billing=1,cpu=2,energy=5,gres/gpu=3,gres/gpu:a=1,license/x=2,mem=1.50T,node=1")
	if err != nil {
		t.Fatal(err)
	}
	if got.MemoryMB != 3<<19 || len(got.Licenses) != 1 || len(got.GRES) != 2 || got.GRES[0] != (gres.Item{Name: "gpu", Count: 2}) {
		t.Errorf("%+v", got)
	}
}

// Any input gives a valid record or an error.
func FuzzJob(f *testing.F) {
	f.Add("7_[1-3,9%2]|7|ann|1001|phys|main|CANCELLED by 0|1|2|3|cpu=5,mem=1.5G,node=1|n[1-3]|0:0|1-01:01:01|||1K|x")
	f.Fuzz(func(t *testing.T, line string) {
		tab, err := ParseHeader(testHeader, time.UTC)
		if err != nil {
			t.Fatal(err)
		}
		if j, err := tab.ParseJob([]string{line}); err == nil && (j.ID == 0 || !j.State.HasEnded()) {
			t.Errorf("%q gave %+v", line, j)
		}
	})
}

// The resources in service are the cluster's minus those of the nodes that are out of service.
func TestParseEvents(t *testing.T) {
	head := "Cluster|NodeName|TimeStart|TimeEnd|State|Reason|User|TRES"
	rows := func(lines ...string) (out []map[string]string) {
		for _, line := range lines {
			r := map[string]string{}
			for i, value := range strings.Split(line, "|") {
				r[strings.Split(strings.ToLower(head), "|")[i]] = value
			}
			out = append(out, r)
		}
		return out
	}
	events := rows(
		"old||1000|5000||Cluster Registered TRES||billing=8,cpu=8,mem=1000M,node=2",
		"old||5000|Unknown||Cluster Registered TRES||cpu=12,node=3",
		"old|n1|2000|3000|DOWN*|Not responding|slurm(64030)|cpu=4,mem=500M,node=1",
		"old|n2|4000|6000|IDLE+DRAIN|disk|root(0)|cpu=4,node=1",
		"old|n3|7000|Unknown|DRAINED|gone|root(0)|cpu=4,node=1")
	list, ongoing, err := ParseEvents(events, 9_000_000)
	if err != nil || len(ongoing) != 1 {
		t.Fatal(ongoing, err)
	}
	var got []string
	for _, e := range list {
		cpus := uint64(0)
		for _, a := range e.Resources {
			if a.Name == "cpu" {
				cpus = a.Seconds
			}
		}
		got = append(got, fmt.Sprintf("%s %s %s %d-%d %d", e.Kind, e.Name, e.By, e.From/1000, e.To/1000, cpus))
	}
	want := []string{"DOWN n1 slurm 2000-3000 4", "DRAIN n2 root 4000-6000 4", "UP old  1000-2000 8", "UP old  2000-3000 4", "UP old  3000-4000 8",
		"UP old  4000-5000 4", "UP old  5000-6000 8", "UP old  6000-7000 12", "UP old  7000-9000 8"}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if _, _, err := ParseEvents(rows("old|n1|soon|2|DOWN|||"), 1); err == nil {
		t.Error("an invalid time was accepted")
	}
}

func TestReader_RefusesOversizedRecords(t *testing.T) {
	for _, filler := range []string{"x", "x\n"} {
		r, err := NewReader(strings.NewReader(testHeader + "\n" + strings.Repeat(filler, maxRecordBytes/len(filler)+1)))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.Next(); !errors.Is(err, errRecordTooLong) {
			t.Errorf("%q: error = %v", filler, err)
		}
	}
}
