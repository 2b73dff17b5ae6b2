package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/internal/textfile"
	"muster/slurm/dumpfile"
)

func accountsCommand() *cli.Command {
	force := &cli.BoolFlag{Name: "force", Usage: "delete all accounts or most associations, or take a QOS or licenses from pending jobs or partitions"}
	return &cli.Command{
		Name:        "accounts",
		Usage:       "keep accounts, users, QOS and quotas in a file",
		Description: "The file has the format of sacctmgr dump. What it omits is deleted or reset.\nUsage, history, reservations and jobs are kept.",
		Subcommands: []*cli.Command{
			{
				Name:      "diff",
				Usage:     "list the differences between the running cluster and an accounts file",
				UsageText: "muster accounts diff FILE [--json]",
				Flags:     []cli.Flag{cmdline.JSONFlag()},
				Action:    cmdline.WithArgs(1, 1, "the accounts file", func(c *cli.Context) error { return loadAccounts(c, false) }),
			},
			{
				Name:      "apply",
				Usage:     "make the running cluster equal to an accounts file",
				UsageText: "muster accounts apply [--force] FILE [--json]",
				Flags:     []cli.Flag{force, cmdline.JSONFlag()},
				Action:    cmdline.WithArgs(1, 1, "the accounts file", func(c *cli.Context) error { return loadAccounts(c, true) }),
			},
			{
				Name:      "rename-user",
				Usage:     "let a user whose Unix account has a new name keep the records of the old one",
				UsageText: "muster accounts rename-user OLD NEW",
				Description: "Jobs, crontabs and services belong to a UID and a name, so that a new user who gets a deleted user's UID inherits nothing.\n" +
					"The account must have kept its UID. To withdraw a mistake, give OLD twice.",
				Action: cmdline.WithArgs(2, 2, "the old and the new name", renameUser),
			},
		},
	}
}

func renameUser(c *cli.Context) error {
	req := &api.RenameUserRequest{From: c.Args().Get(0), To: c.Args().Get(1)}
	if err := invoke(api.MethodRenameUser, req, new(api.Empty)); err != nil {
		return err
	}
	_, err := fmt.Fprintf(c.App.Writer, "The records of %s belong to %s, if their UID is that user's.\n", printable(req.From), printable(req.To))
	return err
}

// loadAccounts prints the changes in an accounts file, which are made if commit is set.
func loadAccounts(c *cli.Context, commit bool) error {
	path := c.Args().First()
	text, err := textfile.ReadFile(path, dumpfile.MaxBytes)
	if err != nil {
		return fmt.Errorf("read accounts file: %w", err)
	}
	request := &api.AccountingChange{Verb: "load", Entity: "tree", Names: []string{api.LoadCleanAll}, Text: string(text), Commit: commit}
	if c.Bool("force") {
		request.Names = append(request.Names, api.LoadForce)
	}
	var reply api.AccountingChangeReply
	if err := invoke(api.MethodAccountingChange, request, &reply); err != nil {
		if refusal, ok := errors.AsType[*api.Error](err); ok {
			refusal.Text = strings.TrimSpace(refusal.Text) // sacctmgr indents its messages
		}
		return fmt.Errorf("%s: %w", path, err)
	}
	warnings := strings.FieldsFunc(reply.Warning, func(r rune) bool { return r == '\n' })
	if c.Bool("json") {
		return cmdline.PrintJSON(c, v1.AccountsDiff{
			Changed: !reply.UpToDate, Changes: cmdline.List(reply.Changes), RequiresForce: cmdline.List(reply.RequiresForce), Warnings: cmdline.List(warnings),
		})
	}
	p := &linePrinter{out: c.App.Writer}
	for _, line := range reply.Changes {
		p.printf("%s", line)
	}
	p.printList("Warnings:", warnings)
	switch {
	case reply.UpToDate:
		p.printf("No changes from the current accounts.")
	case commit:
		p.printf("Applied.")
	default:
		p.printList("Requires --force:", reply.RequiresForce)
	}
	return p.err
}
