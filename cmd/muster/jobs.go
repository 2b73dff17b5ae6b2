package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/urfave/cli/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/cmd/muster/cmdline"
	"muster/internal/english"
	"muster/internal/table"
	"muster/slurm"
)

// maxJobsPerRead is the largest v1.JobSearch.Limit.
const maxJobsPerRead = 500

func jobsCommand() *cli.Command {
	return &cli.Command{
		Name:      "jobs",
		Usage:     "list pending, running and ended jobs",
		UsageText: "muster jobs [OPTIONS] [TEXT]",
		Description: "Lists your jobs, the newest first, with one line for an array. TEXT is a job's ID, or a part of its name or\n" +
			"user. The filters and the JSON are those of /api/v1/jobs.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "all", Aliases: []string{"a"}, Usage: "list the jobs of all users"},
			&cli.StringFlag{Name: "user", Usage: "list the jobs of the user `NAME`"},
			&cli.StringFlag{Name: "state", Usage: "only jobs in this `GROUP`: running, pending, finished, completed, failed or cancelled"},
			&cli.StringFlag{Name: "account", Usage: "only jobs of the account `NAME` and its sub-accounts"},
			&cli.StringFlag{Name: "partition", Usage: "only jobs in the partition `NAME`"},
			&cli.StringFlag{Name: "node", Usage: "only jobs that run or ran on the node `NAME`"},
			&cli.UintFlag{Name: "array", Usage: "list the tasks of the array `ID`", DefaultText: "none"},
			&cli.StringFlag{Name: "reason", Usage: "only jobs that are pending for this `REASON`, such as Resources"},
			&cli.BoolFlag{Name: "idle", Usage: "only jobs with idle GPUs"},
			&cli.StringFlag{Name: "since", Usage: "omit jobs that ended before `TIME`, in sacct -S format: 2026-10-31T14:00, today, now-2hours"},
			&cli.StringFlag{Name: "until", Usage: "only jobs that ended before `TIME`"},
			&cli.StringFlag{Name: "sort", Value: "-id", Usage: "sort by `KEY`: id, name, user, priority, submit, start, end or idle; a leading - reverses it"},
			&cli.IntFlag{Name: "limit", Value: 50, Usage: "list at most `COUNT` jobs"},
			&cli.StringFlag{Name: "cursor", Usage: "continue at the `CURSOR` in next_cursor of the previous JSON"},
			cmdline.JSONFlag(),
		},
		Action: cmdline.WithArgs(0, 1, "at most one text to search for", listJobs),
	}
}

func listJobs(c *cli.Context) error {
	search, err := parseJobSearch(c)
	if err != nil {
		return err
	}
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	list := v1.NewList[v1.JobSummary](nil)
	for len(list.Items) < c.Int("limit") { // a page of the history can be short
		search.Limit = min(c.Int("limit")-len(list.Items), maxJobsPerRead)
		page, err := cmdline.ReadView(client, viewrpc.MethodJobs, search)
		if err != nil {
			return err
		}
		list.Items = append(list.Items, page.Items...)
		list.NextCursor = page.NextCursor
		if search.Cursor = page.NextCursor; search.Cursor == "" {
			break
		}
	}
	if c.Bool("json") {
		return cmdline.WriteJSONLine(c.App.Writer, list)
	}
	return printJobs(c, &list)
}

func parseJobSearch(c *cli.Context) (*v1.JobSearch, error) {
	switch {
	case c.Int("limit") < 1:
		return nil, errors.New("--limit must be at least 1")
	case c.Bool("all") && c.IsSet("user"):
		return nil, errors.New("--all cannot be combined with --user")
	case c.IsSet("array") && (c.Uint("array") == 0 || c.Uint("array") > math.MaxUint32):
		return nil, errors.New("--array must be the ID of a job array")
	}
	search := &v1.JobSearch{
		Text: c.Args().First(), State: c.String("state"), Mine: !c.Bool("all") && c.String("user") == "", User: c.String("user"),
		Account: c.String("account"), Partition: c.String("partition"), Node: c.String("node"), Array: uint32(c.Uint("array")),
		Reason: c.String("reason"), Idle: c.Bool("idle"), Sort: c.String("sort"), Cursor: c.String("cursor"),
	}
	var err error
	if c.IsSet("since") {
		search.Since.Time, err = pastTime(c, "since")
	}
	if c.IsSet("until") && err == nil {
		search.Until.Time, err = pastTime(c, "until")
	}
	return search, err
}

func printJobs(c *cli.Context, list *v1.List[v1.JobSummary]) error {
	if len(list.Items) == 0 {
		_, err := fmt.Fprintln(c.App.ErrWriter, "muster jobs: no matching jobs")
		return err
	}
	t := table.NewWriter(c.App.Writer, 1)
	t.Row("JOB", "NAME", "USER", "STATE", "TIME", "GPUS", "NODES", "REASON")
	for _, j := range list.Items {
		id, reason := j.ID, j.ReasonText
		if j.Tasks != nil {
			reason = describeTaskCounts(j.Tasks)
		} else if j.PendingTasks != "" {
			id += "_[" + j.PendingTasks + "]"
		}
		elapsed := slurm.AppendShortDuration(nil, int64(j.Elapsed))
		t.Row(id, english.Printable(j.Name), english.Printable(j.User), j.State, string(elapsed), fmt.Sprint(j.GPUs), cmp.Or(j.Nodes, "-"), english.Printable(reason))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if list.NextCursor != "" {
		fmt.Fprintln(c.App.ErrWriter, "muster jobs: there may be more; raise --limit to see them")
	}
	return nil
}

func describeTaskCounts(tasks *v1.JobStateCounts) string {
	var parts []string
	add := func(count int, state string) {
		if count > 0 {
			parts = append(parts, fmt.Sprint(count, " ", state))
		}
	}
	add(tasks.Running, "running")
	add(tasks.Pending, "pending")
	add(tasks.Completed, "completed")
	add(tasks.Failed, "failed")
	add(tasks.Cancelled, "canceled")
	return "Tasks: " + strings.Join(parts, ", ")
}
