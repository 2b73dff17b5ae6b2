package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/setup"
	"muster/internal/english"
	"muster/job"
)

// testPollInterval is how often muster notify test asks for the outcome.
const testPollInterval = 250 * time.Millisecond

func notifyCommand() *cli.Command {
	return &cli.Command{
		Name:  "notify",
		Usage: "get a message when a job fails, or a long job or a pipeline ends",
		Subcommands: []*cli.Command{
			{
				Name: "set", Usage: "choose where you get messages",
				UsageText: "muster notify set [options] mail [ADDRESS]\nmuster notify set [options] slack|teams|ntfy",
				Description: "A webhook's URL is a secret, so the command asks for it, or reads it from standard input.\n" +
					"The messages quote the output of your jobs, and include the notices about budgets and idle GPUs.",
				Flags: []cli.Flag{
					&cli.DurationFlag{Name: "longer-than", DefaultText: "10m", Usage: "report a job that completes `TIME` or more after its submission, in s, m or h"},
					cmdline.JSONFlag(),
				},
				Action: destinationAction(1, 2, "mail, slack, teams or ntfy", setDestination),
			},
			{
				Name: "show", Usage: "show your destination and its latest failure", UsageText: "muster notify show [options]",
				Flags: []cli.Flag{cmdline.JSONFlag()},
				Action: destinationAction(0, 0, "none", func(_ *cli.Context, reply *api.DestinationReply) error {
					return invoke(api.MethodDestination, nil, reply)
				}),
			},
			{
				Name: "test", Usage: "send a message, and wait until it is delivered", UsageText: "muster notify test [options]",
				Flags: []cli.Flag{cmdline.JSONFlag()}, Action: destinationAction(0, 0, "none", testDestination),
			},
			{
				Name: "delete", Usage: "stop the messages", UsageText: "muster notify delete [options]",
				Flags: []cli.Flag{cmdline.JSONFlag()},
				Action: destinationAction(0, 0, "none", func(_ *cli.Context, reply *api.DestinationReply) error {
					return invoke(api.MethodChangeDestination, &api.DestinationRequest{Delete: true}, reply)
				}),
			},
		},
	}
}

// destinationAction returns an action that prints the destination that run has obtained.
func destinationAction(minArgs, maxArgs int, want string, run func(*cli.Context, *api.DestinationReply) error) cli.ActionFunc {
	return withJSONError(cmdline.WithArgs(minArgs, maxArgs, want, func(c *cli.Context) error {
		var reply api.DestinationReply
		if err := run(c, &reply); err != nil {
			return err
		}
		if c.Bool("json") {
			return cmdline.PrintJSON(c, convert.Destination(&reply))
		}
		printDestination(c.App.Writer, &reply)
		return nil
	}))
}

func setDestination(c *cli.Context, reply *api.DestinationReply) error {
	settings := &v1.DestinationSettings{Kind: c.Args().First(), Address: c.Args().Get(1)}
	if c.IsSet("longer-than") {
		settings.LongerThan = new(convert.Duration(c.Duration("longer-than")))
	}
	request, err := convert.DestinationRequest(settings)
	if err != nil {
		return err
	}
	if request.Medium != job.ByMail {
		if request.Address != "" {
			return api.Invalid("other users can see the arguments of a command; leave out the URL and paste it when asked, or pass it on standard input")
		}
		request.Address, err = setup.ReadSecretLine(c.App.Reader, c.App.ErrWriter, "URL of the webhook: ")
		if errors.Is(err, io.EOF) {
			return api.Invalid("no URL was given; paste it when asked in a terminal, or pass it on standard input")
		}
		if err != nil {
			return fmt.Errorf("read the URL: %w", err)
		}
	}
	return invoke(api.MethodChangeDestination, request, reply)
}

func testDestination(c *cli.Context, reply *api.DestinationReply) error {
	var before api.DestinationReply
	if err := invoke(api.MethodDestination, nil, &before); err != nil {
		return err
	}
	if err := invoke(api.MethodChangeDestination, &api.DestinationRequest{Test: true}, reply); err != nil {
		return err
	}
	var p poller
	defer p.close()
	for reply.IsTesting {
		time.Sleep(testPollInterval)
		*reply = api.DestinationReply{}
		if err := poll(c.Context, &p, api.MethodDestination, nil, reply); err != nil {
			return err
		}
	}
	if reply.SentAt <= max(before.SentAt, reply.FailedAt) {
		return api.Errorf(api.ErrState, "the test message was not delivered: %s", cmp.Or(reply.Problem, reply.Failure, "the destination has changed"))
	}
	return nil
}

func printDestination(w io.Writer, r *api.DestinationReply) {
	if r.Medium == 0 {
		fmt.Fprintln(w, "You have no destination. Choose one with muster notify set.")
		fmt.Fprintf(w, "Mail:          %s\n", map[bool]string{true: "available", false: "not available"}[r.HasMail])
		fmt.Fprintf(w, "Webhook hosts: %s\n", cmp.Or(strings.Join(r.WebhookHosts, ", "), "none are allowed"))
		return
	}
	date := func(t job.Time) string { return t.Std().Local().Format("2006-01-02T15:04:05") }
	fmt.Fprintf(w, "Destination:  %s, %s\n", r.Medium, english.Printable(r.Place))
	fmt.Fprintf(w, "Long jobs:    %s or more after submission\n", time.Duration(r.LongSeconds)*time.Second)
	if r.SentAt != 0 {
		fmt.Fprintf(w, "Last sent:    %s\n", date(r.SentAt))
	}
	if r.FailedAt != 0 {
		fmt.Fprintf(w, "Last failure: %s, %s\n", date(r.FailedAt), r.Failure)
	}
	if r.Queued > 0 {
		fmt.Fprintf(w, "Waiting:      %s\n", english.Count(r.Queued, "message"))
	}
	if r.Problem != "" {
		fmt.Fprintf(w, "Problem:      %s\n", r.Problem)
	}
}
