package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/report"
	"muster/internal/atomicfile"
	"muster/job"
)

func reportCommand() *cli.Command {
	return &cli.Command{
		Name:      "report",
		Usage:     "print, save or mail an accounting or reliability report for a period",
		UsageText: "muster report [--period P] [--format F] [-o FILE] [--mail ADDRESSES] " + strings.Join(report.Names(), "|"),
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "period", Value: "yesterday", Usage: "`PERIOD` in the cluster's time zone: today, yesterday, this-week, last-week, this-month, last-month, a day (2026-10-31), a month (2026-10) or a year (2026)"},
			cmdline.FormatFlag(report.Formats()...),
			&cli.StringFlag{Name: "o", Usage: "write the report to `FILE`, replacing it atomically"},
			&cli.StringFlag{Name: "mail", Usage: "mail the report to these comma-separated `ADDRESSES` using " + sendmailPath},
		},
		Action: runReport,
	}
}

func runReport(c *cli.Context) error {
	if err := cmdline.CheckArgs(c, 1, 1, "one of "+strings.Join(report.Names(), ", ")); err != nil {
		return err
	}
	name := c.Args().First()
	format := c.String("format")
	if err := report.Validate(name, format); err != nil {
		return err
	}
	m := &reportMail{format: format, file: name + "." + format}
	if list := c.String("mail"); list != "" {
		var err error
		m.to, err = parseRecipients(list)
		if err != nil {
			return err
		}
	}
	// The period depends on the cluster's time zone, so fetch that first with a small query.
	zoned, err := queryUsage(time.Now().Add(-time.Hour), time.Now())
	if err != nil {
		return err
	}
	zone, err := time.LoadLocation(zoned.Zone)
	if err != nil {
		return fmt.Errorf("load the cluster's time zone: %w", err)
	}
	p, err := report.ParsePeriod(c.String("period"), zoned.Now.Std().In(zone))
	if err != nil {
		return err
	}
	if name == report.Reliability {
		var figures api.ReliabilityReply
		q := &api.ReliabilityQuery{From: job.NewTime(p.From), To: job.NewTime(p.To)}
		if err := invoke(api.MethodReliability, q, &figures); err != nil {
			return err
		}
		return deliver(c, report.NewReliability(p, &figures), m)
	}
	use, err := queryUsage(p.From, p.To)
	if err != nil {
		return err
	}
	if name == "chargeback" && len(use.Prices) == 0 {
		return errors.New("report: chargeback needs prices; set [policy] prices in cluster.toml")
	}
	return deliver(c, report.New(name, p, use), m)
}

// deliver writes the report to a file and mails it, as requested. If neither is requested, it
// prints the report.
func deliver(c *cli.Context, r *report.Report, m *reportMail) error {
	write := func(w io.Writer) error { return r.Write(w, m.format) }
	file := c.String("o")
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
	if file != "" {
		return nil
	}
	return write(c.App.Writer)
}

func queryUsage(from, to time.Time) (*api.UsageReply, error) {
	q := &api.UsageQuery{From: job.NewTime(from), To: job.NewTime(to)}
	reply := &api.UsageReply{}
	return reply, invoke(api.MethodUsage, q, reply)
}

// replaceFile atomically replaces a report file with the output of write. On any error, including a
// full disk, the old file is left intact.
func replaceFile(path string, write func(io.Writer) error) error {
	if err := atomicfile.Stream(path, 0o666, write); err != nil {
		return fmt.Errorf("report: failed to write %s, leaving it unchanged: %s", path, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	return nil
}
