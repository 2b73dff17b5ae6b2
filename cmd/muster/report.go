package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/cmd/muster/report"
	"muster/internal/wire"
	"muster/job"
)

func reportCommand() *cli.Command {
	return &cli.Command{
		Name:      "report",
		Usage:     "render a report of a period, for people and for cron",
		UsageText: "muster report [--period P] [--format F] [-o FILE] [--mail ADDRESSES] " + strings.Join(report.Names(), "|"),
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "period", Value: "yesterday", Usage: "today, yesterday, this-week, last-week, this-month, last-month, a day (2026-10-31), a month (2026-10) or a year (2026), in the cluster's zone"},
			&cli.StringFlag{Name: "format", Value: "text", Usage: strings.Join(report.Formats(), ", ")},
			&cli.StringFlag{Name: "o", Usage: "`FILE` to write: it is replaced when the report is whole, else it stays as it was"},
			&cli.StringFlag{Name: "mail", Usage: "`ADDRESSES` to send the report to, with commas between them, by this host's " + mailer},
		},
		Action: makeReport,
	}
}

func makeReport(c *cli.Context) error {
	if err := arguments(c, 1, 1, "one of "+strings.Join(report.Names(), ", ")+", after the options"); err != nil {
		return err
	}
	name := c.Args().First()
	format := c.String("format")
	if err := report.Known(name, format); err != nil {
		return err
	}
	m := &reportMail{format: format, file: name + "." + format}
	if list := c.String("mail"); list != "" {
		var err error
		if m.to, err = recipients(list); err != nil {
			return err
		}
	}
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	// The zone of the cluster decides where the period begins: an hour is asked for first.
	zoned, err := askUse(client, time.Now().Add(-time.Hour), time.Now())
	if err != nil {
		return err
	}
	zone, err := time.LoadLocation(zoned.Zone)
	if err != nil {
		return fmt.Errorf("the cluster's time zone: %w", err)
	}
	p, err := report.ParsePeriod(c.String("period"), zoned.Now.Std().In(zone))
	if err != nil {
		return err
	}
	use, err := askUse(client, p.From, p.To)
	if err != nil {
		return err
	}
	if name == "chargeback" && len(use.Prices) == 0 {
		return errors.New("report: the cluster file has no prices: set prices in its table policy")
	}
	return deliver(c, report.New(name, p, use), m)
}

// deliver puts a report where it is wanted: into a file, into the mail, or on standard output.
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
		ctx, cancel := context.WithTimeout(c.Context, mailTime)
		defer cancel()
		return m.send(ctx, mailer)
	}
	if file != "" {
		return nil
	}
	return write(c.App.Writer)
}

func askUse(client *api.Client, from, to time.Time) (*api.UseReply, error) {
	q := &api.UseQuery{From: job.TimeOf(from), To: job.TimeOf(to)}
	chunks, _, err := client.All(&api.Call{Method: api.MethodUse, Body: wire.Encode(nil, q), Read: api.ReadLinearizable})
	if err != nil {
		return nil, err
	}
	reply := &api.UseReply{}
	for _, b := range chunks {
		if err := wire.Decode(b, reply); err != nil {
			return nil, fmt.Errorf("answer to %s: %w", api.MethodUse, err)
		}
	}
	return reply, nil
}

// replaceFile writes a file aside, in the same directory and under a name of its own,
// and puts it in place when it is whole and on disk. So there is the right file or the
// one from before, also with a full disk, and two at once do not mix. The mode is 0666
// less the umask.
func replaceFile(path string, write func(io.Writer) error) (err error) {
	aside := filepath.Join(filepath.Dir(path), fmt.Sprintf(".%s.%s.new", filepath.Base(path), rand.Text()))
	f, err := os.OpenFile(aside, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return fmt.Errorf("report: %w", err)
	}
	err = errors.Join(write(f), f.Sync())
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(aside, path)
	}
	if err != nil {
		os.Remove(aside)
		return fmt.Errorf("report: %s is left as it was: %s", path, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	return nil
}
