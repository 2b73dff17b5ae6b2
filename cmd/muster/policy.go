package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/slurm"
	"muster/cmd/muster/cmdline"
	"muster/conf/jobsubmit"
	"muster/conf/settings"
	"muster/job"
)

func policyCommand() *cli.Command {
	return &cli.Command{
		Name:  "policy",
		Usage: "test job submit scripts (see docs/admin/job-submit-policy.md)",
		Subcommands: []*cli.Command{{
			Name:      "test",
			Usage:     "run a job submit script against past jobs and report what it would have done",
			UsageText: "muster policy test [--since TIME] [--max-steps N] [--json] FILE",
			Description: "FILE contains only the Starlark script. Jobs are used as recorded: after the policy in effect at the\n" +
				"time, with only their primary group and without their batch script. The exit code is 1 if the script\n" +
				"fails for any job.",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "since", Value: "now-1days", Usage: "use jobs from `TIME` on, in sacct -S format"},
				&cli.Uint64Flag{Name: "max-steps", Value: 100_000, Usage: "allow `N` Starlark execution steps per job"},
				cmdline.JSONFlag(),
			},
			Action: testPolicy,
		}},
	}
}

func testPolicy(c *cli.Context) error {
	if err := cmdline.CheckArgs(c, 1, 1, "a script file"); err != nil {
		return err
	}
	text, err := os.ReadFile(c.Args().First())
	if err != nil {
		return err
	}
	p, err := jobsubmit.Parse(string(text), c.Uint64("max-steps"))
	if err != nil {
		return fmt.Errorf("%s: %w", c.Args().First(), err)
	}
	since, err := slurm.ParseTime(c.String("since"), time.Now(), slurm.Past)
	if err != nil {
		return fmt.Errorf("--since: %w", err)
	}
	list := new(api.JobList)
	if err := invoke(api.MethodAccounting, &api.AcctQuery{From: job.NewTime(since), Filter: api.JobQuery{Fields: api.JobRequest}}, list); err != nil {
		return err
	}
	trial := tryPolicy(p, list.Jobs)
	if c.Bool("json") {
		err = cmdline.PrintJSON(c, trial)
	} else {
		err = trial.write(c.App.Writer)
	}
	if err == nil && trial.Failed > 0 {
		return errors.New("the script failed for some jobs; with on_failure = \"refuse\" they would have been rejected")
	}
	return err
}

// policyTrial is the result of muster policy test.
type policyTrial struct {
	Jobs      int            `json:"jobs"`
	Unchanged int            `json:"unchanged"`
	Changed   int            `json:"changed"`
	Refused   int            `json:"refused"`
	Failed    int            `json:"failed"`
	Affected  []policyEffect `json:"affected"`
}

// policyEffect is what a script has done to a job.
type policyEffect struct {
	Job     job.ID `json:"job_id"`
	User    string `json:"user"`
	Outcome string `json:"outcome"` // changed, refused or failed
	Detail  string `json:"detail"`
}

func (t *policyTrial) write(out io.Writer) error {
	w := &linePrinter{out: out}
	for _, e := range t.Affected {
		w.printf("%d  %s  %s: %s", e.Job, e.User, e.Outcome, e.Detail)
	}
	w.printf("%d jobs: %d unchanged, %d changed, %d refused, %d failed", t.Jobs, t.Unchanged, t.Changed, t.Refused, t.Failed)
	return w.err
}

// tryPolicy runs a script against recorded jobs. Each array is evaluated once, using its first record.
func tryPolicy(p *jobsubmit.Program, jobs []api.JobRecord) *policyTrial {
	seen := map[job.ID]bool{}
	t := &policyTrial{Affected: []policyEffect{}}
	for i := range jobs {
		r := &jobs[i]
		id := r.ID
		if r.Array.JobID != 0 {
			id = r.Array.JobID
		}
		if seen[id] {
			continue
		}
		seen[id] = true
		before := recordedJob(r)
		after := *before
		v, err := p.Run(&after)
		switch {
		case err != nil:
			t.Failed++
			t.Affected = append(t.Affected, policyEffect{id, before.User, "failed", err.Error()})
		case v.Refusal != "":
			t.Refused++
			t.Affected = append(t.Affected, policyEffect{id, before.User, "refused", v.Refusal})
		case !reflect.DeepEqual(*before, after):
			t.Changed++
			t.Affected = append(t.Affected, policyEffect{id, before.User, "changed", strings.Join(changedFields(before, &after), ", ")})
		default:
			t.Unchanged++
		}
	}
	t.Jobs = len(seen)
	return t
}

// recordedJob reconstructs the script's view of a job from its accounting record, as far as
// possible.
func recordedJob(r *api.JobRecord) *jobsubmit.Job {
	j := &jobsubmit.Job{
		Account:     r.Account,
		QOS:         r.QOS,
		Partitions:  strings.Split(r.Partition, ","),
		Reservation: r.Reservation,
		User:        r.Owner.User,
		UID:         r.Owner.UID,
		Groups:      []string{r.Owner.Group},
		Name:        r.Name,
		Nodes:       max(1, r.Count.Nodes),
		Tasks:       r.Count.Tasks,
		CPUs:        1,
		Memory:      r.Memory.MB,
		TimeLimit:   jobsubmit.Unlimited,
	}
	if q := r.Request; q != nil {
		j.Nodes = settings.RequestedNodes(q)
		j.Tasks = q.Size.Tasks
		j.CPUs = uint32(max(1, q.Size.CPUsPerTask))
		j.Memory = q.Memory.MB
		j.Devices = settings.RequestedGRESNames(&q.GRES)
		j.Container = q.Container.Source()
		j.Comment = q.Comment
		j.Constraint = q.Placement.Constraint
		if q.Timing.Limit != 0 {
			j.TimeLimit = int64(q.Timing.Limit)
		}
	}
	return j
}

// changedFields describes the fields that the script modified.
func changedFields(before, after *jobsubmit.Job) []string {
	var out []string
	for _, f := range []struct {
		name     string
		was, now any
	}{
		{"account", before.Account, after.Account}, {"qos", before.QOS, after.QOS}, {"partitions", before.Partitions, after.Partitions},
		{"time_limit", before.TimeLimit, after.TimeLimit}, {"comment", before.Comment, after.Comment},
		{"constraint", before.Constraint, after.Constraint}, {"reservation", before.Reservation, after.Reservation},
	} {
		if !reflect.DeepEqual(f.was, f.now) {
			out = append(out, fmt.Sprintf("%s %v -> %v", f.name, f.was, f.now))
		}
	}
	return out
}
