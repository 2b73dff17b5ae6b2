package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
)

// showDaemonLogs prints what the controllers and nodes have logged about a job.
func showDaemonLogs(c *cli.Context, jobID string) error {
	refs, err := slurm.ParseJobRefs(jobID)
	if err != nil {
		return err
	}
	// Include requeued attempts, which may have run on other nodes.
	query := &api.AcctQuery{Filter: api.JobQuery{Jobs: refs}, Duplicates: true}
	list := new(api.JobList)
	if err := invoke(api.MethodAccounting, query, list); err != nil {
		return err
	}
	requested := map[job.ID]*api.LogsRequest{}
	for i := range list.Jobs {
		r := &list.Jobs[i]
		if requested[r.ID] == nil {
			requested[r.ID] = &api.LogsRequest{Job: r.ID}
		}
		nodes, err := hostlist.Expand(r.Nodes)
		if err != nil {
			return fmt.Errorf("nodes of job %d: %w", r.ID, err)
		}
		requested[r.ID].Nodes = append(requested[r.ID].Nodes, nodes...)
	}
	if len(requested) == 0 {
		return fmt.Errorf("job %s not found", jobID)
	}
	for _, id := range slices.Sorted(maps.Keys(requested)) {
		if err := showJobLogs(c, requested[id]); err != nil {
			return err
		}
	}
	return nil
}

// showJobLogs prints the log lines of one job and warns about daemons that did not respond.
func showJobLogs(c *cli.Context, q *api.LogsRequest) error {
	slices.Sort(q.Nodes)
	q.Nodes = slices.Compact(q.Nodes)
	reply := new(api.LogsReply)
	if err := invoke(api.MethodLogs, q, reply); err != nil {
		return err
	}
	out := &linePrinter{out: c.App.Writer}
	for _, l := range reply.Lines {
		if c.Bool("json") {
			line := v1.DaemonLogLine{Time: convert.Time(l.At), JobID: uint32(q.Job), Host: l.From, Text: l.Text}
			out.err = cmp.Or(out.err, cmdline.WriteJSONLine(out.out, line))
			continue
		}
		out.printf("%s %s %s", l.At.Std().Local().Format("2006-01-02T15:04:05.000"), printable(l.From), printable(l.Text))
	}
	for _, name := range reply.Unresponsive {
		fmt.Fprintf(c.App.ErrWriter, "muster: %s did not respond; its log lines for job %d are missing\n", name, q.Job)
	}
	return out.err
}
