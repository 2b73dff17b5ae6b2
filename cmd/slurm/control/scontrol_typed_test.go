package control

import (
	"slices"
	"strings"
	"testing"

	"muster/api"
)

func TestSplitPairs_ReadsPastedFields(t *testing.T) {
	want := []api.Pair{{Name: "Comment", Value: "a"}, {Name: "TimeLimit", Value: "33"}}
	for _, line := range []string{"Comment=a TimeLimit=33", "Comment=a\u00a0TimeLimit=33", "Comment = a \u200bTimeLimit = 33"} {
		if got := splitPairs(strings.Split(line, " ")); !slices.Equal(got, want) {
			t.Errorf("%q: got %v", line, got)
		}
	}
	for _, text := range []string{"10\u00a0km", "set lr=1\u00a0and b=2"} {
		if got := splitPairs([]string{"Comment=" + text}); len(got) != 1 || got[0].Value != text {
			t.Errorf("%q: got %v", text, got)
		}
	}
}
