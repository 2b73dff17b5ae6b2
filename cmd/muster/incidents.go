package main

import (
	"fmt"
	"io"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/view"
	"muster/internal/table"
	"muster/job"
	"muster/slurm"
)

func incidentsCommand() *cli.Command {
	return &cli.Command{
		Name:      "incidents",
		Usage:     "show how node failures and hangs have interrupted jobs, and how long recovery took",
		UsageText: "muster incidents [JOB] [--since TIME] [--node NODES] [--user NAME] [--json]",
		Description: "Lists one incident per failed node or hang, oldest first. The four durations are consecutive:\n" +
			"DETECT ends when the fault is detected, FENCE when the attempt has stopped, REPLACE when the job\n" +
			"resumes, and PROGRESS at its first sign of progress, which needs --hang-timeout. With JOB, shows\n" +
			"each incident in detail and the job's effective training time ratio (ETTR).",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "since", Usage: "show incidents from `TIME` on, in local time and sacct -S format: 2026-10-31T14:00, 14:00, today, now-2hours"},
			&cli.StringFlag{Name: "node", Usage: "show failures of these `NODES`, such as n[1-4]"},
			&cli.StringFlag{Name: "user", Usage: "show the jobs of this user `NAME` or uid"},
			&cli.BoolFlag{Name: "json", Usage: "print JSON, with the newest incident first"},
		},
		Action: listIncidents,
	}
}

func listIncidents(c *cli.Context) error {
	q, err := parseIncidentQuery(c)
	if err != nil {
		return err
	}
	var list api.IncidentList
	if err := invoke(api.MethodIncidents, q, &list); err != nil {
		return err
	}
	switch {
	case c.Bool("json"):
		return cmdline.PrintJSON(c, convert.IncidentList(&list))
	case len(list.Incidents) == 0 && len(list.Jobs) == 0:
		_, err = fmt.Fprintln(c.App.ErrWriter, "muster incidents: no matching incidents")
	case q.Job.ID != 0:
		_, err = io.WriteString(c.App.Writer, view.IncidentDetails(&list))
	default:
		_, err = io.WriteString(c.App.Writer, view.IncidentTable(&list, table.Width(c.App.Writer)))
	}
	return err
}

func parseIncidentQuery(c *cli.Context) (*api.IncidentQuery, error) {
	if err := cmdline.CheckArgs(c, 0, 1, "at most one job's ID or name"); err != nil {
		return nil, err
	}
	q := &api.IncidentQuery{Nodes: c.String("node"), User: c.String("user")}
	if c.IsSet("since") {
		since, err := pastTime(c, "since")
		if err != nil {
			return nil, err
		}
		q.Since = job.NewTime(since)
	}
	if c.Args().Present() {
		id, err := resolveJob(c, c.Args().First(), toRead)
		if err != nil {
			return nil, err
		}
		refs, err := slurm.ParseJobRefs(id)
		if err != nil || len(refs) != 1 || refs[0].ID == 0 || refs[0].HasStep || refs[0].HasHet {
			return nil, fmt.Errorf("job %q: want a job ID such as 12, or an array task such as 12_3", c.Args().First())
		}
		q.Job = refs[0]
	}
	return q, nil
}
