package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	"muster/cmd/muster/cmdline"
	"muster/internal/table"
)

func controllersCommand() *cli.Command {
	force := &cli.BoolFlag{Name: "force", Usage: "proceed even if the remaining voters would lack a responding quorum"}
	return &cli.Command{
		Name:        "controllers",
		Usage:       "manage the controllers of a running cluster, or repair stopped ones",
		Description: "To add a controller, or to readmit one that has lost its data, run muster join or muster up on its host.",
		Subcommands: []*cli.Command{
			{
				Name:      "list",
				Usage:     "list the controllers with their role, health and Raft index",
				UsageText: "muster controllers list [--json]",
				Flags:     []cli.Flag{cmdline.JSONFlag()},
				Action:    membershipAction(0, 0, "none", (*membership).runList),
			},
			{
				Name:      "delete",
				Usage:     "delete a controller, first transferring leadership if it is the leader",
				UsageText: "muster controllers delete [--force] NAME",
				Flags:     []cli.Flag{force},
				Action:    membershipAction(1, 1, "the name of a controller", (*membership).runDelete),
			},
			{
				Name:      "demote",
				Usage:     "make a controller a non-voter; it keeps serving reads",
				UsageText: "muster controllers demote [--force] NAME",
				Flags:     []cli.Flag{force},
				Action:    membershipAction(1, 1, "the name of a controller", (*membership).runDemote),
			},
			{
				Name:      "transfer",
				Usage:     "transfer leadership to another controller, for example before maintenance",
				UsageText: "muster controllers transfer [NAME]",
				Action:    membershipAction(0, 1, "the name of a controller, or none", (*membership).runTransfer),
			},
			{
				Name:      "confirm-time",
				Usage:     "confirm the date of a single controller that was off for more than 7 days",
				UsageText: "muster controllers confirm-time",
				Description: "A single controller cannot tell a long shutdown from a wrong clock, so it waits for this command if its\n" +
					"clock is more than 7 days ahead of the cluster's time. Check its date first: the cluster's time never\n" +
					"goes back. If the date is wrong, set the clock instead, and the controller continues by itself.",
				Action: membershipAction(0, 0, "none", (*membership).runConfirmTime),
			},
			rejoinCommand(),
			recoverCommand(),
			inspectLogCommand(),
			skipEntryCommand(),
		},
	}
}

// membership holds the state of one muster controllers invocation.
type membership struct {
	c      *cli.Context
	client *api.Client
	out    io.Writer
}

func membershipAction(minArgs, maxArgs int, want string, f func(*membership) error) cli.ActionFunc {
	return cmdline.WithArgs(minArgs, maxArgs, want, func(c *cli.Context) error {
		client, err := api.Connect()
		if err != nil {
			return err
		}
		defer client.Close()
		return f(&membership{c: c, client: client, out: c.App.Writer})
	})
}

// controllers returns the members as the leader sees them, waiting for an election if necessary.
func (m *membership) controllers() ([]api.ControllerRecord, error) {
	var reply api.PingReply
	err := api.MethodPing.At(api.ReadLive).Invoke(m.client, nil, &reply)
	return reply.Controllers, err
}

func (m *membership) runList() error {
	var status api.PingReply
	if err := api.MethodPing.Invoke(m.client, nil, &status); err != nil {
		return err
	}
	if !status.HasWorkingLeader() {
		defer fmt.Fprintln(m.c.App.ErrWriter, status.Summary())
	}
	list := convert.ControllerList(&status)
	if m.c.Bool("json") {
		return cmdline.PrintJSON(m.c, list)
	}
	t := table.NewWriter(m.out, 1)
	t.Row("NAME", "ADDRESS", "ROLE", "UP", "INDEX", "STATE")
	for _, r := range list.Items {
		up := "no"
		if r.Up {
			up = "yes"
		}
		t.Row(cmp.Or(r.Name, "?"), r.Address, r.Role, up, fmt.Sprint(r.Index), cmp.Or(r.State, "?"))
	}
	return t.Flush()
}

func (m *membership) change(verb, name string) error {
	return api.MethodControllers.Invoke(m.client, &api.ControllersRequest{Verb: verb, Name: name, Force: m.c.Bool("force")}, &api.ChangeReply{})
}

func (m *membership) printLine(format string, args ...any) error {
	_, err := fmt.Fprintf(m.out, format+"\n", args...)
	return err
}

func (m *membership) runConfirmTime() error {
	var reply api.ConfirmTimeReply
	if err := api.MethodConfirmTime.Invoke(m.client, nil, &reply); err != nil {
		return err
	}
	return m.printLine("The cluster's time is %s.", reply.Now.Std().Local().Format(time.DateTime+" MST"))
}

// pollInterval is the time between checks in membership.poll.
const pollInterval = 300 * time.Millisecond

// poll calls done until it returns true or an error, or for a minute at most.
func (m *membership) poll(done func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(m.c.Context, time.Minute)
	defer cancel()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollInterval):
		}
	}
}

func (m *membership) runDelete() error {
	name := m.c.Args().First()
	if err := m.stepDown(name); err != nil {
		return err
	}
	if err := m.change(api.VerbDelete, name); err != nil {
		return err
	}
	return m.printLine("Removed %s. Stop it, and do not restart it with its old data directory.", name)
}

func (m *membership) runDemote() error {
	name := m.c.Args().First()
	if err := m.stepDown(name); err != nil {
		return err
	}
	if err := m.change(api.VerbDemote, name); err != nil {
		return err
	}
	return m.printLine("%s is now a non-voter.", name)
}

// stepDown transfers leadership away from the named controller if it is the leader.
func (m *membership) stepDown(name string) error {
	list, err := m.controllers()
	if err != nil || leaderName(list) != name {
		return err
	}
	if err := m.change(api.VerbTransfer, successor(list, name)); err != nil {
		return err
	}
	return m.awaitLeader(func(leader string) bool { return leader != name })
}

// leaderName returns the name of the leader in list, or "" if none is known.
func leaderName(list []api.ControllerRecord) string {
	for _, r := range list {
		if r.Leader {
			return r.Name
		}
	}
	return ""
}

// successor returns the responding voter with the highest Raft index other than after, or "" if
// there is none. The transfer request names it explicitly: leadership may have moved already, and
// the new leader could otherwise hand it back.
func successor(list []api.ControllerRecord, after string) string {
	best := api.ControllerRecord{}
	for _, r := range list {
		eligible := r.Name != after && r.Voter && r.IsWorking()
		if eligible && (best.Name == "" || r.Index > best.Index) {
			best = r
		}
	}
	return best.Name
}

func (m *membership) runTransfer() error {
	list, err := m.controllers()
	if err != nil {
		return err
	}
	from := leaderName(list)
	to := m.c.Args().First()
	if from != "" && to == from {
		return m.printLine("%s is already the leader.", to)
	}
	if to == "" {
		to = successor(list, from)
	}
	if err := m.change(api.VerbTransfer, to); err != nil {
		return err
	}
	return m.awaitLeader(func(leader string) bool { return leader == to || to == "" })
}

// awaitLeader waits for a leader for which accept returns true, and prints its name.
func (m *membership) awaitLeader(accept func(leader string) bool) error {
	leader := ""
	err := m.poll(func() (bool, error) {
		list, err := m.controllers()
		leader = leaderName(list)
		return leader != "" && accept(leader), err
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("leadership transfer timed out and the leader is %q; run the command again", leader)
	}
	if err != nil {
		return err
	}
	return m.printLine("%s is now the leader.", leader)
}
