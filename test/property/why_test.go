package property

import (
	"fmt"
	"strings"
	"testing"
)

func TestWhyNamesWhatIsShortAndWhatHelps(t *testing.T) {
	for line, wants := range map[string][]string{
		"time=5 gres=gpu:3":                           {"gpu:3 on each node", "1 GPU in place of 3"},
		"time=5 gpus=4":                               {"gpu:4 in all", "2 GPUs in place of 4"},
		"time=5 mem=4000":                             {"4000 MB for each node", "2000 MB of memory"},
		"time=5 gres=gpu:2" + enforce:                 {"on the sockets of its GPUs"},
		"time=60 partition=short":                     {"a limit of 30 minutes", "partition main"},
		"time=5 partition=short,main cpus-per-task=8": {"room for 8 CPUs"},
	} {
		s := newPair(t, "")
		s.sbatch("time=60 nodes=2 gres=gpu:3 mem=6000")
		x := s.why(line)
		for _, want := range wants {
			if said := fmt.Sprint(x.Reasons, x.Sooner); strings.Count(said, want) != 1 {
				t.Errorf("%s: want %q once in %s", line, want, said)
			}
		}
	}
}

func TestWhySuggestsNothingLaterThanThePlannedStart(t *testing.T) {
	s := newPair(t, "")
	s.sbatch("time=60 nodelist=n1 mem=5000")
	s.sbatch("time=30 nodelist=n1 mem=3000")
	s.sbatch("time=10 nodelist=n2 mem=8000")
	if x := s.why("time=5 partition=short,main mem=4000"); len(x.Sooner) > 0 {
		t.Errorf("planned for %d, and is told %v", x.Planned, x.Sooner)
	}
}

func TestWhyWarnsOfADeadline(t *testing.T) {
	s := newPair(t, "")
	s.reserve("course", "Nodes=n[1-2]")
	said := fmt.Sprint(s.why("time=10" + s.deadlineIn(20)).Reasons)
	if !strings.Contains(said, "deadline") {
		t.Errorf("no word of the deadline in %s", said)
	}
}

func TestWhyNamesReservationsInTheWay(t *testing.T) {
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
		s := newPair(t, c.conf)
		s.reserve("course", c.fields)
		s.sbatch("time=5 nodelist=n2")
		if said := fmt.Sprint(s.why("time=10 " + c.line).Reasons); strings.Contains(said, "reservation course") != c.named {
			t.Errorf("%+v: %s", c, said)
		}
	}
}

func TestWhyCountsJobsAheadByTier(t *testing.T) {
	s := newPair(t, urgent)
	s.sbatch("time=60 nodes=2 exclusive")
	s.sbatch("time=5")
	if x := s.why("time=5 partition=urgent"); x.Ahead != 0 {
		t.Errorf("%d jobs are ahead of the only one of the higher tier", x.Ahead)
	}
}

func TestWhySaysThatNamedNodesAreNeeded(t *testing.T) {
	s := newPair(t, "")
	s.sbatch("time=10 nodelist=n1 exclusive")
	if got := s.why("time=5 nodelist=n1").Reasons[0].Detail; !strings.Contains(got, "--nodelist") {
		t.Errorf("it is told: %s", got)
	}
}
