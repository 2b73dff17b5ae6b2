package main

import (
	"cmp"
	"fmt"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/view"
	"muster/job"
)

func healthCommand() *cli.Command {
	return &cli.Command{
		Name:      "health",
		Usage:     "show the health conditions of nodes and their history",
		UsageText: "muster health [NODES] [--since TIME] [--limit N] [--json]\nmuster health COMMAND [ARGUMENTS]",
		Description: "Without NODES, a hostlist such as n[1-4], lists only the nodes with conditions or recent faults,\n" +
			"and those that differ from like nodes. With NODES, also shows the evidence for each condition, and the\n" +
			"versions of their kernel, drivers and firmware.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "since", Value: "now-7days", Usage: "show the history from `TIME` on, in local time and sacct -S format"},
			&cli.UintFlag{Name: "limit", Value: 50, Usage: "show at most the last `N` entries of the history"},
			&cli.BoolFlag{Name: "json", Usage: "print one JSON document, which lists healthy nodes too"},
		},
		Action: cmdline.WithArgs(0, 1, "at most one list of nodes, such as n[1-4],n7", showHealth),
		Subcommands: []*cli.Command{
			clearHealthCommand(),
			overrideHealthCommand(),
			breakerCommand(),
			healthTestCommand(),
		},
	}
}

func showHealth(c *cli.Context) error {
	since, err := pastTime(c, "since")
	if err != nil {
		return err
	}
	if c.Uint("limit") > api.MaxHealthHistory {
		return fmt.Errorf("--limit: want at most %d", api.MaxHealthHistory)
	}
	list, err := queryHealth(&api.HealthQuery{Nodes: c.Args().First(), Since: job.NewTime(since), Limit: uint32(c.Uint("limit"))})
	if err != nil {
		return err
	}
	if c.Bool("json") {
		return cmdline.PrintJSON(c, convert.HealthReport(list))
	}
	return view.WriteHealth(c.App.Writer, list, c.NArg() > 0)
}

func queryHealth(q *api.HealthQuery) (*api.HealthList, error) {
	list := new(api.HealthList)
	return list, invoke(api.MethodHealth, q, list)
}

func clearHealthCommand() *cli.Command {
	return &cli.Command{
		Name:      "clear",
		Usage:     "clear the conditions raised by error events or failed tests, after a manual repair",
		UsageText: "muster health clear NODES [--check NAME] [--device NAME]",
		Description: "NODES is a hostlist or ALL. A condition whose owner is probe cannot be cleared: it clears by itself\n" +
			"when the fault is gone. A drain by an administrator stays. Tests that a repaired node is already\n" +
			"waiting for are waived. Requires operator rights.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "check", Usage: "clear only the conditions of the check `NAME`, such as xid"},
			&cli.StringFlag{Name: "device", Usage: "clear only the conditions of the device `NAME`, such as gpu3"},
		},
		Action: cmdline.WithArgs(1, 1, "a list of nodes, such as n[1-4],n7", clearHealth),
	}
}

func clearHealth(c *cli.Context) error {
	req := &api.ClearHealthRequest{Nodes: c.Args().First(), Check: c.String("check"), Device: c.String("device")}
	var reply api.ClearHealthReply
	if err := invoke(api.MethodClearHealth, req, &reply); err != nil {
		return err
	}
	p := &linePrinter{out: c.App.Writer}
	switch {
	case reply.Cleared != "":
		p.printf("Cleared conditions of %s.", reply.Cleared)
	case reply.Polled == "":
		p.printf("No matching conditions.")
	}
	if reply.Polled != "" {
		return fmt.Errorf("the checks on %s still find a fault, whose condition clears when the fault is gone; "+
			"to use the hardware anyway, run muster health override %[1]s", reply.Polled)
	}
	return p.err
}

func overrideHealthCommand() *cli.Command {
	return &cli.Command{
		Name:      "override",
		Usage:     "let jobs use hardware in spite of its conditions",
		UsageText: "muster health override NODES [--check NAME] [--device NAME] [--cancel]",
		Description: "NODES is a hostlist or ALL. The conditions stay visible, but have no effect until they clear or the\n" +
			"driver reports a worse or fatal error. Later conditions are not overridden. Requires operator rights, and is audited.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "check", Usage: "override only the conditions of the check `NAME`, such as link-rate"},
			&cli.StringFlag{Name: "device", Usage: "override only the conditions of the device `NAME`, such as gpu3"},
			&cli.BoolFlag{Name: "cancel", Usage: "end the override; this may end jobs"},
		},
		Action: cmdline.WithArgs(1, 1, "a list of nodes, such as n[1-4],n7", overrideHealth),
	}
}

func overrideHealth(c *cli.Context) error {
	req := &api.OverrideHealthRequest{Nodes: c.Args().First(), Check: c.String("check"), Device: c.String("device"), Cancel: c.Bool("cancel")}
	var reply api.OverrideHealthReply
	if err := invoke(api.MethodOverrideHealth, req, &reply); err != nil {
		return err
	}
	p := &linePrinter{out: c.App.Writer}
	switch {
	case reply.Changed == "":
		p.printf("No matching conditions.")
	case req.Cancel:
		p.printf("Canceled the overrides of %s.", reply.Changed)
	default:
		p.printf("Overrode conditions of %s.", reply.Changed)
	}
	return p.err
}

func breakerCommand() *cli.Command {
	return &cli.Command{
		Name:      "breaker",
		Usage:     "show or override the circuit breakers, which withhold evictions and repairs when a check fails on many nodes",
		UsageText: "muster health breaker [--json | close | apply [NODES]]",
		Flags:     []cli.Flag{cmdline.JSONFlag()},
		Action:    showBreaker,
		Subcommands: []*cli.Command{
			{
				Name:      "apply",
				Usage:     "carry out the withheld actions of NODES, or of all nodes; this may end jobs",
				UsageText: "muster health breaker apply [NODES]",
				Action:    cmdline.WithArgs(0, 1, "at most one list of nodes, such as n[1-4],n7", applyWithheld),
			},
			{
				Name:      "close",
				Usage:     "close all breakers and restart their counts; withheld actions stay withheld",
				UsageText: "muster health breaker close",
				Action:    cmdline.NoArgs(closeBreaker),
			},
		},
	}
}

func showBreaker(c *cli.Context) error {
	if err := cmdline.CheckArgs(c, 0, 0, "none, close or apply"); err != nil {
		return err
	}
	list, err := queryHealth(&api.HealthQuery{})
	if err != nil {
		return err
	}
	if c.Bool("json") {
		return cmdline.PrintJSON(c, convert.HealthReport(list).Breaker)
	}
	return view.WriteBreaker(c.App.Writer, &list.Summary)
}

func applyWithheld(c *cli.Context) error {
	var reply api.BreakerReply
	if err := invoke(api.MethodResetBreaker, &api.BreakerRequest{Apply: cmp.Or(c.Args().First(), "ALL")}, &reply); err != nil {
		return err
	}
	p := &linePrinter{out: c.App.Writer}
	if reply.Applied == "" {
		p.printf("No actions are withheld.")
	} else {
		p.printf("Applied the withheld actions of %s.", reply.Applied)
	}
	return p.err
}

func closeBreaker(c *cli.Context) error {
	if err := invoke(api.MethodResetBreaker, &api.BreakerRequest{Close: true}, &api.BreakerReply{}); err != nil {
		return err
	}
	return showBreaker(c)
}
