package property

import (
	"fmt"
	"strings"
	"testing"
)

func TestExplain_NamesShortageAndSuggestions(t *testing.T) {
	for line, wants := range map[string][]string{
		"time=5 gres=gpu:3":                           {"1 node with 3 GPUs", "only 2 GPUs are free", "1 GPU per node instead of 3"},
		"time=5 gpus=4":                               {"needs 4 GPUs", "2 GPUs instead of 4"},
		"time=5 mem=4000":                             {"and 4000M of memory", "2000M of memory per node"},
		"time=5 gres=gpu:2" + enforceBinding:          {"on the sockets of its GPUs"},
		"time=60 partition=short":                     {"a time limit of 30 minutes", "partition main"},
		"time=5 partition=short,main cpus-per-task=8": {"1 node with 8 CPUs"},
	} {
		tc := newTwoNodeCluster(t, "")
		tc.sbatch("time=60 nodes=2 gres=gpu:3 mem=6000")
		x := tc.explain(line)
		for _, want := range wants {
			if text := fmt.Sprint(x.Reasons, x.Suggestions); strings.Count(text, want) != 1 {
				t.Errorf("%s: want %q once in %s", line, want, text)
			}
		}
	}
}

func TestExplain_SuggestsOnlyEarlierStarts(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.sbatch("time=60 nodelist=n1 mem=5000")
	tc.sbatch("time=30 nodelist=n1 mem=3000")
	tc.sbatch("time=10 nodelist=n2 mem=8000")
	if x := tc.explain("time=5 partition=short,main mem=4000"); len(x.Suggestions) > 0 {
		t.Errorf("job planned for %d got suggestions %v, want none", x.Planned, x.Suggestions)
	}
}

func TestExplain_WarnsOfDeadline(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.reserve("course", "Nodes=n[1-2]")
	text := fmt.Sprint(tc.explain("time=10" + tc.deadlineIn(20)).Reasons)
	if !strings.Contains(text, "deadline") {
		t.Errorf("explanation does not mention the deadline: %s", text)
	}
}

func TestExplain_NamesBlockingReservations(t *testing.T) {
	for _, c := range []struct {
		conf, fields, line string
		named              bool
	}{
		{"", "Nodes=n1", "nodes=2", true},
		{"", "Nodes=n1 CoreCnt=4", "ntasks=16", true},
		{"", "Nodes=n1 Licenses=a:1", "licenses=a:2", true},
		{"", "Nodes=n1", "nodelist=n2 exclusive", false},
		{`private_data = "reservations"`, "Nodes=n1", "nodes=2", false},
	} {
		tc := newTwoNodeCluster(t, c.conf)
		tc.reserve("course", c.fields)
		tc.sbatch("time=5 nodelist=n2")
		if text := fmt.Sprint(tc.explain("time=10 " + c.line).Reasons); strings.Contains(text, "reservation course") != c.named {
			t.Errorf("%+v: %s", c, text)
		}
	}
}

func TestExplain_CountsJobsAheadByTier(t *testing.T) {
	tc := newTwoNodeCluster(t, urgentPartition)
	tc.sbatch("time=60 nodes=2 exclusive")
	tc.sbatch("time=5")
	if x := tc.explain("time=5 partition=urgent"); x.Ahead != 0 {
		t.Errorf("got %d jobs ahead of the only higher-tier job, want 0", x.Ahead)
	}
}

func TestExplain_MentionsNodelist(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.sbatch("time=10 nodelist=n1 exclusive")
	if got := tc.explain("time=5 nodelist=n1").Reasons[0].Detail; !strings.Contains(got, "--nodelist") {
		t.Errorf("got %q, want it to mention --nodelist", got)
	}
}
