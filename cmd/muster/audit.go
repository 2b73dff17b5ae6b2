package main

import (
	"fmt"
	"io"
	"strconv"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/job"
)

func auditCommand() *cli.Command {
	return &cli.Command{
		Name:      "audit",
		Usage:     "show the audit log: who changed what, when and from where, with old and new values",
		UsageText: "muster audit [--since TIME] [--until TIME] [--user NAME] [--job JOB] [--node NAME] [--json]",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "since", Usage: "show changes from `TIME` on, in local time and sacct -S format: 2026-10-31T14:00, 14:00, today, now-2hours"},
			&cli.StringFlag{Name: "until", Usage: "show changes before `TIME`"},
			&cli.StringFlag{Name: "user", Usage: "show changes made by this user `NAME` or uid"},
			&cli.StringFlag{Name: "job", Usage: "show changes to `JOB`: the name of one of your jobs, or the ID of a job, array or task (ID_INDEX)"},
			&cli.StringFlag{Name: "node", Usage: "show changes to node `NAME`"},
			&cli.BoolFlag{Name: "json", Usage: "print one JSON object per line"},
		},
		Action: cmdline.WithArgs(0, 0, "none; filter with flags", audit),
	}
}

func audit(c *cli.Context) error {
	q := &api.AuditQuery{User: c.String("user"), Node: c.String("node")}
	if c.String("job") != "" {
		var err error
		if q.Job, err = resolveJob(c, c.String("job"), toRead); err != nil {
			return fmt.Errorf("--job: %w", err)
		}
	}
	for name, at := range map[string]*job.Time{"since": &q.From, "until": &q.To} {
		if !c.IsSet(name) {
			continue
		}
		t, err := pastTime(c, name)
		if err != nil {
			return err
		}
		*at = job.NewTime(t)
	}
	var list api.AuditList
	if err := invoke(api.MethodAudit, q, &list); err != nil {
		return err
	}
	if len(list.Records) == 0 {
		fmt.Fprintln(c.App.ErrWriter, "muster audit: no matching changes")
	}
	return writeAudits(c.App.Writer, &list, c.Bool("json"))
}

func writeAudits(out io.Writer, list *api.AuditList, asJSON bool) error {
	for i := range list.Records {
		var err error
		if asJSON {
			err = cmdline.WriteJSONLine(out, describeAudit(&list.Records[i]))
		} else {
			err = writeAudit(out, &list.Records[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// writeAudit prints a record as text: one line for the request and one per changed value.
// Client-supplied strings are quoted if they contain control characters.
func writeAudit(out io.Writer, a *api.AuditRecord) error {
	p := &linePrinter{out: out}
	actor := fmt.Sprintf("%s(%d)", printable(a.User), a.UID)
	if a.Host != "" {
		actor += "@" + printable(a.Host)
	}
	p.printf("%s %s: %s", a.At.Std().Local().Format("2006-01-02T15:04:05"), actor, printable(a.Request))
	for i := range a.Parts {
		part := &a.Parts[i]
		name := part.Kind + " " + printable(part.Objects)
		if part.Truncated {
			name += ",... (" + strconv.FormatUint(uint64(part.Count), 10) + " in total)"
		}
		if len(part.Changes) == 0 && part.Omitted == 0 {
			p.printf("  %s", name)
		}
		for _, v := range part.Changes {
			p.printf("  %s: %s: %s -> %s", name, printable(v.Field), printableOrNone(v.Before), printableOrNone(v.After))
		}
		if part.Omitted > 0 {
			p.printf("  %s: %d more changes not recorded individually", name, part.Omitted)
		}
	}
	if a.Omitted > 0 {
		p.printf("  %d more objects not recorded individually", a.Omitted)
	}
	return p.err
}

func printableOrNone(s string) string {
	if s == "" {
		return "(none)"
	}
	return printable(s)
}

// printable returns s, quoted if it contains unprintable characters.
func printable(s string) string {
	for _, r := range s {
		if !strconv.IsPrint(r) {
			return strconv.Quote(s)
		}
	}
	return s
}

func describeAudit(a *api.AuditRecord) v1.AuditRecord {
	record := v1.AuditRecord{Time: convert.Time(a.At), UID: a.UID, User: a.User, Host: a.Host, Request: a.Request, Parts: []v1.AuditPart{}, OmittedPartCount: a.Omitted}
	for _, p := range a.Parts {
		part := v1.AuditPart{Kind: p.Kind, Objects: p.Objects, ObjectCount: p.Count, Truncated: p.Truncated, Changes: []v1.AuditChange{}, OmittedChangeCount: p.Omitted}
		for _, c := range p.Changes {
			part.Changes = append(part.Changes, v1.AuditChange(c))
		}
		record.Parts = append(record.Parts, part)
	}
	return record
}
