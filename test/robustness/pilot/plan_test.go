package pilot

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"muster/test/robustness/pilot/check"
)

func mustPlan(t *testing.T, seed uint64, only string, onSite bool) *planner {
	t.Helper()
	p, err := newPlanner(seed, only, onSite)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPlan_DependsOnlyOnSeed(t *testing.T) {
	text := func(seed uint64) string {
		p := mustPlan(t, seed, "", true)
		var rounds []string
		for range 3 {
			r := p.next()
			rounds = append(rounds, fmt.Sprint(r.disturbance.name, r.jobs, r.aim))
		}
		return strings.Join(rounds, "\n")
	}
	first := text(1)
	if again := text(1); again != first {
		t.Errorf("one seed gives two plans:\n%s\n\n%s", first, again)
	}
	if text(2) == first {
		t.Error("two seeds give the same plan")
	}
}

// A job has fifteen pairs, so some must repeat. What the plan promises is that no round begins with a job
// that adds nothing while there is something to add.
func TestPlan_CoversAllPairsBeforeRepeating(t *testing.T) {
	p := mustPlan(t, 1, "", true)
	missing := p.possiblePairs()
	met := map[string]int{}
	for i := 0; len(missing) > 0; i++ {
		if i == 4*len(disturbances) {
			t.Fatalf("after %d rounds these pairs are missing: %v", i, slices.Collect(maps.Keys(missing)))
		}
		r := p.next()
		met[r.disturbance.name]++
		if met[r.disturbance.name] != i/len(disturbances)+1 {
			t.Fatalf("round %d repeats %s before the other disturbances had their turn", i, r.disturbance.name)
		}
		canAdd := slices.ContainsFunc(slices.Collect(maps.Keys(missing)), func(pair [2]string) bool {
			return pair[1] == r.disturbance.name || !slices.ContainsFunc(disturbances, func(d *disturbance) bool { return d.name == pair[1] })
		})
		for k, c := range r.jobs {
			if !c.isValid() {
				t.Errorf("round %d has the invalid job %s", i, c)
			}
			before := len(missing)
			added := pairs{}
			added.add(append(c.names(), r.disturbance.name))
			maps.DeleteFunc(missing, func(pair [2]string, _ bool) bool { return added[pair] })
			if k == 0 && canAdd && len(missing) == before {
				t.Errorf("round %d begins with %s, which adds no pair", i, c)
			}
		}
	}
}

func TestPlan_RepeatsOneCombination(t *testing.T) {
	const job = "array,shards,borrowing,checkpoint,bug"
	r := mustPlan(t, 7, job+",drain", false).next()
	if got := fmt.Sprint(r.jobs, " ", r.disturbance.name); got != "["+job+"] drain" {
		t.Errorf("the round is %s", got)
	}
}

func TestPlan_RefusesImpossibleFilters(t *testing.T) {
	for _, only := range []string{"misspelled", "interactive,checkpoint", "interactive,all-memory,preemptible,spares", "reboot"} {
		if _, err := newPlanner(1, only, false); err == nil {
			t.Errorf("%s is accepted for a development cluster", only)
		}
	}
}

func TestTables_HaveUniqueNames(t *testing.T) {
	rows := len(slices.Concat(tables[:]...)) + len(disturbances)
	if names := len(mustPlan(t, 1, "", true).ids); names != rows {
		t.Errorf("%d entries have %d names", rows, names)
	}
}

func TestExpectedFailures_AreNarrow(t *testing.T) {
	known := mustPlan(t, 1, "", true).ids
	for _, f := range expectedFailures {
		names := strings.FieldsFunc(f.entry+","+f.during, func(r rune) bool { return r == ',' })
		if len(names) == 0 || f.issue == 0 || f.reason == "" {
			t.Errorf("%+v needs a combination, an issue and a reason", f)
		}
		for _, name := range names {
			if _, ok := known[name]; !ok && name != serviceName {
				t.Errorf("%q: no table has an entry %s", f.reason, name)
			}
		}
	}

	f := expectedFailure{symptom: check.WrongState, entry: "bug,hangs", during: "drain"}
	for _, c := range []struct {
		violation check.Violation
		entry     string
		want      bool
	}{
		{check.Violation{Symptom: check.WrongState, Event: "drain"}, "hangs", true},
		{check.Violation{Symptom: check.WrongState, Event: "drain"}, "succeeds", false},
		{check.Violation{Symptom: check.WrongState}, "hangs", false},
		{check.Violation{Symptom: check.Refused, Event: "drain"}, "hangs", false},
	} {
		if got := f.matches(c.violation, []string{"batch", c.entry}); got != c.want {
			t.Errorf("matches(%+v, %s) = %v", c.violation, c.entry, got)
		}
	}
}
