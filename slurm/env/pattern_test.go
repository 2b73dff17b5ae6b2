package env

import (
	"strings"
	"testing"

	"muster/job"
)

func TestExpandPattern_LimitsLength(t *testing.T) {
	if n := len(ExpandPattern(strings.Repeat("%x", 2000), &PatternValues{Name: strings.Repeat("x", 1000)})); n > 16<<10 {
		t.Errorf("expanded name has %d bytes, want at most 16 KiB", n)
	}
}

func TestExpandPattern(t *testing.T) {
	plain := &PatternValues{Job: 128, ArrayTask: job.NoTask, Name: "nm", User: "alice", Node: "n3", Step: "batch", SLUID: "s2EHM"}
	task := &PatternValues{Job: 130, ArrayJob: 128, ArrayTask: 25, Name: "nm", User: "alice", Node: "n3", Step: "0", Rank: 1, NodeIndex: 2, Restarts: 3}
	for _, test := range []struct {
		names         *PatternValues
		pattern, want string
	}{
		{plain, "slurm-%j.out", "slurm-128.out"}, {plain, "%j-%A-%x-%u-%n-%t-%s-%%", "128-128-nm-alice-0-0-batch-%"},
		{plain, "%x-%A_%a", "nm-128_4294967294"}, {plain, "o-%6j", "o-000128"}, {plain, "%99j", "0000000128"}, {plain, "%4x", "nm"},
		{plain, `a\%j`, "a%j"}, {plain, "%q%", "%q"}, {plain, "x%5", "x"}, {plain, "%J", "128"}, {plain, "%N.%S", "n3.s2EHM"}, {plain, "100%%", "100%"},
		{task, "x.%A.%4a", "x.128.0025"}, {task, "b%b", "b5"}, {task, "%J", "130.0"}, {task, "%2j-%2t-%n-%r-%s", "130-01-2-3-0"},
	} {
		if got := ExpandPattern(test.pattern, test.names); got != test.want {
			t.Errorf("%q: got %q, want %q", test.pattern, got, test.want)
		}
	}
}

func FuzzExpandPattern(f *testing.F) {
	f.Add("a\\%10j")
	f.Add("%x-%4a.%J%")
	f.Fuzz(func(t *testing.T, pattern string) {
		ExpandPattern(pattern, &PatternValues{Job: 1})
	})
}

func TestPatternNamesJob(t *testing.T) {
	for pattern, want := range map[string]bool{"%x-%5j.out": true, "%A_%a": true, "%A.log": false, "%x.log": false, "%%j": false, `\%j`: false, "a%": false} {
		if got := PatternNamesJob(pattern); got != want {
			t.Errorf("%s: got %t", pattern, got)
		}
	}
}
