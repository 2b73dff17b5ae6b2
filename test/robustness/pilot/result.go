package pilot

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"muster/test/robustness/pilot/check"
)

// Result is the verdict on a run.
type Result struct {
	Table    string // the seed, and one row for each rule and each expected failure
	Failures []Failure
}

// Failure is a violation that is not expected.
type Failure struct {
	Violation check.Violation
	Report    string // the job's options, a timeline, and a command that repeats the combination
}

var ruleNames = []string{
	"Jobs end in the right state",
	"Interruptions have a cause",
	"No overlap, no broken device",
	"Charges are right and agree",
	"Guarantees and groups hold",
	"Explanations name the cause",
	"Nothing is stuck or left over",
	"The control plane answers",
	"A service loses no request",
}

// evidenceFile is the name under which a run saves its check.Run.
const evidenceFile = "run.json"

// JudgeSaved judges the run whose Options.Dir was dir.
func JudgeSaved(dir string) (*Result, error) {
	file, err := os.Open(filepath.Join(dir, evidenceFile))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	decoder := json.NewDecoder(file)
	decoder.DisallowUnknownFields()
	var r check.Run
	if err := decoder.Decode(&r); err != nil {
		return nil, fmt.Errorf("decode %s: %w", file.Name(), err)
	}
	return judge(&r), nil
}

// result adds to the verdict what only the driver knows.
func (d *driver) result(o Options, plan *planner, onSite bool) *Result {
	result := judge(&d.run)
	result.Table = fmt.Sprintf("seed %d: %d rounds, %d jobs, %d of %d pairs; saved in %s\n\n%s",
		o.Seed, len(d.run.Events), len(d.jobs), len(d.coveredPairs()), len(plan.possiblePairs()), o.Dir, result.Table)
	for i, f := range result.Failures {
		result.Failures[i].Report += d.describe(f.Violation, o.Seed, onSite)
	}
	return result
}

func judge(r *check.Run) *Result {
	result := &Result{}
	failed := make([]int, len(ruleNames))
	expected := make([]int, len(expectedFailures))
	for _, v := range check.Violations(r) {
		report := fmt.Sprintf("rule %d, %s: %s\n", v.Symptom.Rule, v.Symptom.Name, v.Detail)
		var entries []string
		if j := r.Job(v.Job); j != nil {
			entries = j.Entries
			report += fmt.Sprintf("job %s (%s) of %s:\n%s", j.Name, strings.Join(entries, ","), j.User, timeline(r, j))
		}
		if i := slices.IndexFunc(expectedFailures, func(f expectedFailure) bool { return f.matches(v, entries) }); i >= 0 {
			expected[i]++
			continue
		}
		failed[v.Symptom.Rule-1]++
		result.Failures = append(result.Failures, Failure{v, report})
	}

	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "RULE\tRESULT\tCASES\tEVIDENCE")
	for rule, evidence := range evidence(r) {
		verdict := "ok"
		if failed[rule] > 0 {
			verdict = "FAILED"
		}
		fmt.Fprintf(table, "%d %s\t%s\t%d\t%s\n", rule+1, ruleNames[rule], verdict, failed[rule], evidence)
		for i, f := range expectedFailures {
			if f.symptom.Rule == rule+1 {
				fmt.Fprintf(table, "    issue %d\texpected\t%d\t%s\n", f.issue, expected[i], f.reason)
			}
		}
	}
	table.Flush()
	result.Table = text.String()
	return result
}

// coveredPairs returns the pairs of the planner's jobs, with the disturbances that really hit them.
func (d *driver) coveredPairs() pairs {
	covered := pairs{}
	for _, j := range d.jobs {
		if !j.servant {
			covered.add(j.combination.names())
		}
	}
	for _, e := range d.run.Events {
		for _, name := range check.Hit(&d.run, &e) {
			if j := d.job(name); j != nil && !j.servant {
				covered.add(append(j.combination.names(), e.Name))
			}
		}
	}
	return covered
}

// evidence says, for each rule, how much it had to judge.
func evidence(r *check.Run) []string {
	var tasks, claims, broken, changes int
	for _, j := range r.Jobs {
		tasks += j.Tasks
		if !j.Deadline.IsZero() {
			claims++
		}
	}
	for _, e := range r.Events {
		if !e.Reported.IsZero() {
			broken++
		}
	}
	for _, m := range r.Memberships {
		if !m.From.IsZero() {
			changes++
		}
	}
	restarts, slowest := check.Restarts(r)
	availability, longest := check.Availability(r.AnswerableProbes())
	return []string{
		fmt.Sprintf("%d jobs and array tasks", tasks),
		fmt.Sprintf("%d restarts, slowest %v", restarts, slowest.Round(time.Second)),
		fmt.Sprintf("%d processes, %d broken devices", len(r.Proof), broken),
		fmt.Sprintf("%d records, against sreport, sshare and REST", len(r.Records)),
		fmt.Sprintf("%d reclaims, %d group changes", claims, changes),
		fmt.Sprintf("%d explanations, %d incidents", len(r.Explanations), len(r.Incidents)),
		fmt.Sprintf("%d nodes", len(r.Nodes)),
		fmt.Sprintf("%d probes, %.1f%% available, slowest %v", len(r.Probes), 100*availability, longest.Round(100*time.Millisecond)),
		fmt.Sprintf("%d requests, %d answered", len(r.Requests), check.Answered(r.Requests)),
	}
}

func (d *driver) describe(v check.Violation, seed uint64, onSite bool) string {
	var text strings.Builder
	only := v.Event
	if j := d.job(v.Job); j != nil {
		fmt.Fprintf(&text, "command:\n  %s\n", j.command)
		output, err := d.as(j.plan.User, "grep -v '^working$' %s.out 2>&1 | tail -n 8 | sed 's/^/  /'", v.Job)
		if err != nil {
			output = err.Error()
		}
		text.WriteString("output:\n  " + output + "\n")
		if during := cmp.Or(v.Event, j.met); during != "" {
			only = j.combination.String() + "," + during
		} else {
			only = j.combination.String()
		}
	}
	repeat := fmt.Sprint("make pilot PILOT_SEED=", seed)
	if only != "" {
		repeat += " PILOT_TIME=0 PILOT_ONLY=" + only
	}
	if !onSite {
		repeat += " PILOT_ON=dev"
	}
	return text.String() + "repeat: " + repeat
}

// timeline lists what happened to a job, according to the plan, the proof and sacct.
func timeline(run *check.Run, j *check.Job) string {
	var lines []string
	add := func(at time.Time, format string, args ...any) {
		lines = append(lines, "  "+at.Format("15:04:05.000 ")+fmt.Sprintf(format, args...)+"\n")
	}
	add(j.Submitted, "plan   submitted")
	last := j.Submitted
	for _, p := range run.Proof {
		if p.Job == j.Name {
			add(p.First, "proof  task %d, launch %d.%s, starts on %s with GPUs %v", p.Task, p.Attempt, p.Step, p.Node, p.GPUs)
			add(p.Last, "proof  task %d, launch %d.%s, last seen on %s %v", p.Task, p.Attempt, p.Step, p.Node, p.Notes)
		}
	}
	for _, r := range run.Records {
		if r.Job == j.Name {
			add(r.Start, "sacct  job %s, attempt %d, starts on %v", r.ID, r.Attempt, r.Nodes)
			add(r.End, "sacct  job %s is %s %s", r.ID, r.State, r.Comment)
			if r.End.After(last) {
				last = r.End
			}
		}
	}
	for _, e := range run.Events {
		if e.To.After(j.Submitted) && e.From.Before(last.Add(time.Second)) {
			add(e.From, "plan   %s begins %s %s", e.Name, e.Node, strings.Join(e.GPUs, ","))
			add(e.To, "plan   %s is over", e.Name)
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}
