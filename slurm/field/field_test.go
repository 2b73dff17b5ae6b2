package field

import (
	"slices"
	"testing"

	"muster/job"
)

func TestDeclarations_AreComplete(t *testing.T) {
	seen := map[[2]string]bool{}
	for i, f := range All {
		for kind, name := range map[string]string{"update": f.Update, "REST": f.REST, "Lua": f.Lua, "column": f.Column.Name} {
			if name != "" && seen[[2]string{kind, name}] {
				t.Errorf("the %s name %s is declared twice", kind, name)
			}
			seen[[2]string{kind, name}] = true
		}
		switch f.Value.(type) {
		case nil, Custom:
			if f.REST+f.Lua+f.Option.Name+f.Column.Name != "" {
				t.Errorf("%s has no kind from which its interfaces could follow", f.Update)
			}
		case Text:
			if f.Limit <= Path && f.Noun == "" {
				t.Errorf("field %d (%s) needs a Noun", i, f.Option.Name)
			}
		}
		if f.Column.Sorts && f.Column.Letter == 0 {
			t.Errorf("column %s needs a Letter to sort by", f.Column.Name)
		}
	}
}

func TestRunning_AgreesWithTheStateMachine(t *testing.T) {
	changesNothing := []string{"QOS", "ReservationName"} // accepted only to give Slurm's answer
	for _, f := range All {
		var next job.Request
		switch at := f.Value.(type) {
		case Text:
			*at(&next) = "a"
		case Flag:
			*at(&next) = true
		case Count:
			*at(&next) = 1
		case Megabytes:
			*at(&next) = 1
		case Number:
			at.Set(&next, new(uint32(1)))
		case Signal:
			at.At(&next).Number = 1
		case Formatted:
			if !slices.ContainsFunc([]string{"fail", "ignore", "notify", "/a"}, func(text string) bool { return at.Parse(&next, text) == nil }) {
				t.Errorf("%s needs a sample value", f.Update)
			}
		default:
			continue
		}
		want := f.Rules.Has(Running) && !slices.Contains(changesNothing, f.Update)
		if got := new(job.Request).MayChangeWhileRunning(&next, true); got != want {
			t.Errorf("%s: MayChangeWhileRunning = %t, but the declaration says %t", f.Update, got, want)
		}
	}
}

func TestFieldsThatTakePaths_AreNotDelegated(t *testing.T) {
	for _, f := range All {
		takesPath := f.Limit == Path
		if kind, ok := f.Value.(Formatted); ok {
			takesPath = kind.Parse(new(job.Request), "/a") == nil || kind.Parse(new(job.Request), "file:/a") == nil
		}
		if takesPath && f.Rules.Has(Delegated) {
			t.Errorf("%s would let a coordinator choose the files of another user's job", f.Update)
		}
	}
}

func TestExpose_LeavesReplicaInItsService(t *testing.T) {
	q := job.Request{Endpoint: &job.Endpoint{Service: 1}}
	if err := parseExpose(&q, "no"); err == nil || !q.IsReplica() {
		t.Errorf("got error %v and endpoint %+v", err, q.Endpoint)
	}
}
