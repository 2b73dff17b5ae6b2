package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/cmd/muster/cmdline"
	"muster/internal/english"
	"muster/internal/table"
)

// maxRolloutTimeout bounds --timeout.
const maxRolloutTimeout = 7 * 24 * time.Hour

func rolloutCommand() *cli.Command {
	control := func(action, usage string) *cli.Command {
		return &cli.Command{
			Name: action, Usage: usage, UsageText: "muster rollout " + action,
			Action: cmdline.NoArgs(func(c *cli.Context) error { return runRollout(c, &api.RolloutRequest{Action: action}) }),
		}
	}
	return &cli.Command{
		Name:  "rollout",
		Usage: "update and reboot nodes, a few at a time",
		Subcommands: []*cli.Command{
			{
				Name:  "start",
				Usage: "drain, update, reboot, test and resume each of the nodes",
				UsageText: "muster rollout start [--max-concurrent N] [--program PATH [--timeout DURATION]] NODELIST|ALL\n\n" +
					"The controllers do the work, so the command returns at once. They begin with one node, take the\n" +
					"emptiest nodes first, skip those that are out of service, and stop at the first failure.",
				Flags: []cli.Flag{
					&cli.IntFlag{Name: "max-concurrent", Value: 1, Usage: "take at most `N` nodes out of service at a time"},
					&cli.StringFlag{Name: "program", Usage: "before each reboot, run the program at this `PATH` on the leading controller, with the node's name as its argument"},
					&cli.DurationFlag{Name: "timeout", Value: 30 * time.Minute, Usage: "fail a node whose program runs longer than this `DURATION`"},
				},
				Action: cmdline.WithArgs(1, 1, "a list of nodes, or ALL", startRollout),
			},
			{
				Name:      "status",
				Usage:     "show the progress of the latest rolling update, and what it waits for",
				UsageText: "muster rollout status [--json]",
				Flags:     []cli.Flag{cmdline.JSONFlag()},
				Action:    cmdline.NoArgs(func(c *cli.Context) error { return runRollout(c, nil) }),
			},
			control("pause", "take no further nodes, and return those to service that are still draining"),
			control("resume", "go on after a pause or a failure"),
			control("cancel", "end the rolling update; the nodes that are past their drain still finish"),
		},
	}
}

func startRollout(c *cli.Context) error {
	limit, timeout := c.Int("max-concurrent"), c.Duration("timeout")
	switch {
	case limit < 1 || limit > math.MaxInt32:
		return fmt.Errorf("invalid --max-concurrent %d; give a number of nodes, at least 1", limit)
	case c.IsSet("program") && c.String("program") == "":
		return errors.New("--program is empty; give a path, or leave the option out to only reboot the nodes")
	case c.IsSet("timeout") && !c.IsSet("program"):
		return errors.New("--timeout limits the program; add --program, or set [timers] reboot_timeout to limit the reboot")
	case timeout < time.Second || timeout > maxRolloutTimeout:
		return fmt.Errorf("invalid --timeout %s; give a duration from 1s to 168h, such as 45m", timeout)
	}
	return runRollout(c, &api.RolloutRequest{
		Action: "start", Nodes: c.Args().First(), MaxConcurrent: uint32(limit), Program: c.String("program"), TimeoutSeconds: uint32(timeout / time.Second),
	})
}

// runRollout makes a change, unless it is nil, and then prints the status.
func runRollout(c *cli.Context, change *api.RolloutRequest) error {
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	if change != nil {
		if err := api.MethodChangeRollout.Invoke(client, change, &api.Empty{}); err != nil {
			return err
		}
	}
	status, err := cmdline.ReadView(client, viewrpc.MethodRollout, &struct{}{})
	if err != nil {
		return err
	}
	if c.Bool("json") {
		return cmdline.PrintJSON(c, status)
	}
	return printRollout(c.App.Writer, status, time.Now())
}

func printRollout(out io.Writer, r *v1.Rollout, now time.Time) error {
	if r.State == v1.RolloutNone {
		_, err := fmt.Fprintln(out, r.Summary)
		return err
	}
	text := fmt.Sprintf("The rolling update is %s: %d of %s updated.\nStarted by %s at %s",
		r.State, r.UpdatedCount, english.Count(r.NodeCount, "node"), english.Printable(r.StartedBy), r.StartTime.Local().Format("2006-01-02T15:04:05"))
	if r.Program != "" {
		text += ", with the program " + english.Printable(r.Program)
	}
	if _, err := fmt.Fprintf(out, "%s.\n%s\n\n", text, r.Summary); err != nil {
		return err
	}
	t := table.NewWriter(out, 1)
	t.Row("NODES", "PHASE", "FOR", "DETAIL")
	for _, g := range r.Groups {
		age := max(0, now.Sub(g.SinceTime.Time)).Round(time.Second)
		t.Row(g.Nodes, g.Phase, age.String(), english.Printable(strings.Join(strings.Fields(g.Detail), " ")))
	}
	return t.Flush()
}
