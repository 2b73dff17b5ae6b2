package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/report"
	"muster/cmd/muster/cmdline"
	"muster/internal/atomicfile"
	"muster/internal/sharedpath"
	"muster/internal/stdio"
)

func reportCommand() *cli.Command {
	return &cli.Command{
		Name:      "report",
		Usage:     "print, save or mail an accounting or reliability report for a period",
		UsageText: "muster report [--period P] [--by ROWS] [--sort COLUMN] [--format F | --json] [--reprice] [-o FILE] [--mail ADDRESSES] " + strings.Join(report.Names(), "|"),
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "period", Value: "yesterday", Usage: "`PERIOD` in the cluster's time zone: " + report.PeriodSyntax},
			&cli.StringFlag{Name: "by", Value: report.ByTree, Usage: "the `ROWS` of a report by account: tree has subtotals; user, account and top-account add up to the total"},
			&cli.StringFlag{Name: "sort", Usage: "sort by a numeric `COLUMN`; --sort=-COLUMN puts the highest first"},
			cmdline.FormatFlag(report.Formats()...),
			cmdline.JSONFlag(),
			&cli.BoolFlag{Name: "reprice", Usage: "for chargeback, apply the current prices instead of those at each job's start"},
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "write the report to `FILE`, replacing it atomically"},
			&cli.StringFlag{Name: "mail", Usage: "mail the report to these comma-separated `ADDRESSES` using " + sendmailPath},
		},
		Action: cmdline.WithArgs(1, 1, "one of "+strings.Join(report.Names(), ", "), runReport),
	}
}

func runReport(c *cli.Context) error {
	name := c.Args().First()
	format, err := cmdline.Format(c)
	if err != nil {
		return err
	}
	if err := report.Validate(name, format); err != nil {
		return err
	}
	m := &reportMail{format: format, file: name + "." + format}
	if list := c.String("mail"); list != "" {
		m.to, err = parseRecipients(list)
		if err != nil {
			return err
		}
	}
	source := report.Source{Usage: invoke[*api.UsageQuery, *api.UsageReply], Reliability: invoke[*api.ReliabilityQuery, *api.ReliabilityReply]}
	layout := report.Layout{By: c.String("by"), Sort: c.String("sort")}
	r, err := report.Fetch(source, name, c.String("period"), layout, c.Bool("reprice"), time.Now())
	if err != nil {
		return err
	}
	if format == "csv" && stdio.IsTerminal(c.App.ErrWriter) { // CSV has no place for them, and cron would mail them
		for _, note := range r.Notes {
			fmt.Fprintln(c.App.ErrWriter, "muster report:", note)
		}
	}
	return deliver(c, r, m)
}

// deliver writes the report to a file and mails it, as requested. If neither is requested, it
// prints the report.
func deliver(c *cli.Context, r *report.Report, m *reportMail) error {
	write := func(w io.Writer) error { return r.Write(w, m.format) }
	file := c.String("output")
	if file == "" && len(m.to) == 0 {
		return write(c.App.Writer)
	}
	defer cmdline.CatchInterrupts(c)() // to leave neither a temporary file nor sendmail behind
	if file != "" {
		if err := replaceFile(file, write); err != nil {
			return err
		}
	}
	if len(m.to) > 0 {
		var body bytes.Buffer
		if err := write(&body); err != nil {
			return err
		}
		m.subject = fmt.Sprintf("%s: %s, %s", r.Cluster, r.Name, r.Period)
		m.body = body.Bytes()
		ctx, cancel := context.WithTimeout(c.Context, mailTimeout)
		defer cancel()
		return m.send(ctx, sendmailPath)
	}
	return nil
}

// replaceFile atomically replaces a report file with the output of write. On any error, including a
// full disk, the old file is left intact.
func replaceFile(path string, write func(io.Writer) error) error {
	if err := sharedpath.InParent(path, func(path string) error { return atomicfile.Stream(path, 0o666, write) }); err != nil {
		return fmt.Errorf("report: failed to write %s, leaving it unchanged: %s", path, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	return nil
}
