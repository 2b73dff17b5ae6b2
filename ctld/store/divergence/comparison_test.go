package divergence

import (
	"testing"

	"muster/state"
)

func TestComparison_Evaluate(t *testing.T) {
	for _, tc := range []struct {
		name   string
		local  byte
		remote string // one byte per responding peer, standing for its hash
		voters int
		want   outcome
	}{
		{"single controller", 'a', "", 1, agreed},
		{"all agree", 'a', "aa", 3, agreed},
		{"quorum agrees, one unreachable", 'a', "a", 3, agreed},
		{"no responses", 'a', "", 3, inconclusive},
		{"too few of five respond", 'a', "a", 5, inconclusive},
		{"local state diverged", 'a', "bb", 3, selfDiverged},
		{"one peer diverged", 'a', "ab", 3, peerDiverged},
		{"two differ, one unreachable", 'a', "b", 3, noQuorum},
		{"all differ", 'a', "bc", 3, noQuorum},
		{"two voters differ", 'a', "b", 2, noQuorum},
		{"two against two", 'a', "abb", 4, noQuorum},
		{"three of four against local", 'a', "bbb", 4, selfDiverged},
		{"two of five diverged", 'a', "aabb", 5, peerDiverged},
		{"three of five against two", 'a', "abbb", 5, selfDiverged},
		{"three of five against local, one unreachable", 'a', "bbb", 5, selfDiverged},
		{"two against local, two unreachable", 'a', "bb", 5, noQuorum},
		{"all respond, no quorum", 'a', "abbc", 5, noQuorum},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := comparison{local: state.Hash{tc.local}, remote: map[string]state.Hash{}}
			for i, h := range []byte(tc.remote) {
				c.remote[string(rune('1'+i))] = state.Hash{h}
			}
			if got := c.evaluate(tc.voters); got != tc.want {
				t.Errorf("evaluate(%d) = %d, want %d", tc.voters, got, tc.want)
			}
		})
	}
}

// A quorum's decision at one index overrides later indexes with fewer responses.
func TestDecisiveOutcome_PicksHighestPrecedence(t *testing.T) {
	a := state.Hash{'a'}
	b := state.Hash{'b'}
	same := comparison{index: 1, local: a, remote: map[string]state.Hash{"c2": a, "c3": a}}
	peerWrong := comparison{index: 2, local: a, remote: map[string]state.Hash{"c2": a, "c3": b}}
	split := comparison{index: 3, local: a, remote: map[string]state.Hash{"c3": b}}
	selfWrong := comparison{index: 4, local: a, remote: map[string]state.Hash{"c2": b, "c3": b}}
	for _, tc := range []struct {
		comparisons []comparison
		want        outcome
		wantIndex   uint64
	}{
		{[]comparison{same}, agreed, 1},
		{[]comparison{split, same}, noQuorum, 3},
		{[]comparison{split, peerWrong, same}, peerDiverged, 2},
		{[]comparison{split, selfWrong, peerWrong}, selfDiverged, 4},
	} {
		if got, at := decisiveOutcome(tc.comparisons, 3); got != tc.want || at.index != tc.wantIndex {
			t.Errorf("got %d at index %d, want %d at index %d", got, at.index, tc.want, tc.wantIndex)
		}
	}
}
