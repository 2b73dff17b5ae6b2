package lifecycle

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"muster/job"
)

func TestEveryCauseHasRule(t *testing.T) {
	for c := job.Cause(1); c.String() != "unknown"; c++ {
		if int(c) >= len(rules) || rules[c].rank == 0 || rules[c].Text == "" {
			t.Errorf("%s has no rule", c)
		}
	}
}

func (r *Rule) describeResponse() string {
	text := [...]string{
		OnRequest: "Requeued only on request", IfWarned: "Requeued with `--checkpoint-signal`",
		IfAllowed: "Requeued", IfUnrun: "Requeued even with `--no-requeue`",
	}[r.Requeue]
	if r.InPlace {
		text = "In place, or r" + text[1:]
	}
	if r.KeepsPlace {
		text += "; keeps its place in the queue"
	}
	return text
}

func (r *Rule) describeLimit() string {
	parts := map[Budget][]string{Faults: {"`--max-restarts` in a row"}, Own: {"`--max-restarts` in total"}}[r.Budget]
	if r.HoldAfter != 0 {
		parts = append(parts, fmt.Sprintf("held after %d in a row", r.HoldAfter))
	}
	text := strings.Join(parts, ", or ")
	if r.HoldSpan != 0 {
		text += fmt.Sprintf(" that span at least %.0f hours", r.HoldSpan.Hours())
	}
	return text
}

// TestReference checks the table at the end of the reference page. make generate rewrites it.
func TestReference(t *testing.T) {
	const page = "../../docs/reference/interruptions.md"
	const marker = "<!-- Generated from job/lifecycle/rules.go by make generate. -->\n"
	got, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	want, _, _ := strings.Cut(string(got), marker)
	want += marker + "\n| Weight | Cause | Event | Response | Limit | Incident |\n|---|---|---|---|---|---|\n"
	for rank := rankRequest; rank > 0; rank-- {
		for c, r := range rules {
			if r.rank == rank {
				incident := map[bool]string{true: "yes"}[r.IsIncident]
				want += fmt.Sprintf("| %d | `%s` | %s | %s | %s | %s |\n", rank, job.Cause(c), r.Text, r.describeResponse(), r.describeLimit(), incident)
			}
		}
	}
	if os.Getenv("MUSTER_GENERATE") != "" {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(got) != want {
		t.Errorf("%s is out of date; run make generate", page)
	}
}
