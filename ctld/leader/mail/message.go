package mail

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"

	"muster/conf/settings"
	"muster/internal/siteprogram"
	"muster/job"
	"muster/slurm"
)

// compose builds the mail for an event, with Slurm's subject and the environment that Slurm passes
// to its mail program (MailProg in slurm.conf(5)).
func compose(c *settings.Cluster, e *job.MailEvent) *Message {
	m := &Message{Program: c.Mail.Program, Subject: slurm.MailSubject(e)}
	m.To, _ = slurm.MailRecipients(e.Recipient) // the submitting command warned about the skipped entries
	if m.To == "" {
		m.To = e.Owner
		if c.Mail.Domain != "" {
			m.To += "@" + c.Mail.Domain
		}
	}
	set := func(name, value string) { m.Env = append(m.Env, name+"="+value) }
	m.Env = []string{siteprogram.PathEnv()}
	set("SLURM_CLUSTER_NAME", c.Name)
	set("SLURM_JOB_ID", strconv.Itoa(int(e.Job)))
	set("SLURM_JOB_NAME", e.Name)
	set("SLURM_JOB_USER", e.Owner)
	set("SLURM_JOB_STATE", e.State.String())
	set("SLURM_JOB_MAIL_TYPE", slurm.MailType(e))
	if e.Array != 0 {
		set("SLURM_ARRAY_JOB_ID", strconv.Itoa(int(e.Array)))
		if e.Task != job.NoTask {
			set("SLURM_ARRAY_TASK_ID", strconv.Itoa(int(e.Task)))
		}
	}
	switch {
	case e.HasSeconds && e.Event == job.MailBegin:
		set("SLURM_JOB_QUEUED_TIME", slurm.MailDuration(e))
	case e.HasSeconds:
		set("SLURM_JOB_RUN_TIME", slurm.MailDuration(e))
	}
	if e.Event == job.MailEnd || e.Event == job.MailFail {
		set("SLURM_JOB_EXIT_CODE_MAX", strconv.Itoa(int(e.MaxStatus/256)))
		if e.Summary {
			set("SLURM_JOB_EXIT_CODE_MIN", strconv.Itoa(int(e.MinStatus/256)))
		}
		if e.MaxStatus%256 != 0 {
			set("SLURM_JOB_TERM_SIGNAL_MAX", strconv.Itoa(int(e.MaxStatus%256)))
		}
	}
	return m
}

// tildeEscape matches the start of a line that mail(1) takes for a command. GNU Mailutils before 3.13 obeys it even
// without a terminal (CVE-2021-32749), and a body quotes text that the job's owner has chosen.
var tildeEscape = regexp.MustCompile(`(?m)^~`)

// runProgram runs the mail program for m and waits for it. If ctx is canceled, it kills the
// program's whole process group.
func runProgram(ctx context.Context, m *Message) error {
	if m.To == "" || !slurm.ValidMailUser(m.To) {
		return errors.New("invalid recipient address")
	}
	err := siteprogram.Run(ctx, programTimeout, []string{m.Program, "-s", m.Subject, m.To}, func(cmd *exec.Cmd) {
		cmd.Env = m.Env
		cmd.Dir = "/"
		if m.Body != "" {
			cmd.Stdin = strings.NewReader(tildeEscape.ReplaceAllString(m.Body, " ~"))
		}
	})
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return err
}
