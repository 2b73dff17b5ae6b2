package mail

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"muster/conf/settings"
	"muster/ctld/leader/prolog"
	"muster/internal/english"
	"muster/internal/siteprogram"
	"muster/job"
	"muster/slurm"
	"muster/state"
)

const (
	// maxLineBytes keeps a line below the 998 bytes that mail servers accept (RFC 5322, section 2.1.1). Only some mail
	// programs fold or encode a longer one.
	maxLineBytes = 900
	// maxNameBytes bounds the job's name in the subject, for the same reason.
	maxNameBytes = 512
)

// newMessage returns a mail without a subject and a body.
func newMessage(c *settings.Cluster, e *job.MailEvent) *Message {
	m := &Message{Program: c.Mail.Program, To: recipients(c, e)}
	m.Env = []string{
		siteprogram.PathEnv(),
		"LANG=C.UTF-8",   // otherwise s-nail refuses a body that is not ASCII, and bsd-mailx mislabels it
		"DEAD=/dev/null", // otherwise a mail that fails is saved, with the job's output, in the controller's home directory
	}
	return m
}

// composeNotice builds the mail for an event with a Notice.
func composeNotice(c *settings.Cluster, e *job.MailEvent) *Message {
	m := newMessage(c, e)
	m.Subject, _ = cutAt(english.Printable(e.Notice.Subject), maxNameBytes)
	m.Body = e.Notice.Text
	m.Env = append(m.Env, "SLURM_CLUSTER_NAME="+c.Name)
	return m
}

// compose builds the mail for an event, with Slurm's subject and the environment that Slurm passes
// to its mail program (MailProg in slurm.conf(5)).
func compose(snap *state.Snapshot, e *job.MailEvent) *Message {
	c := snap.Cluster()
	if e.Notice != nil {
		return composeNotice(c, e)
	}
	m := newMessage(c, e)
	short := *e
	short.Name, _ = cutAt(english.Printable(e.Name), maxNameBytes)
	m.Subject = slurm.MailSubject(&short)
	if j := snap.Job(e.Job); j != nil && j.Owner.UID == e.UID {
		m.Env = append(m.Env, prolog.MailEnv(snap, j, e.Attempt)...)
	}
	// The event has the last word, because the job may have changed or been purged since.
	unset := func(name string) {
		m.Env = slices.DeleteFunc(m.Env, func(pair string) bool { return strings.HasPrefix(pair, name+"=") })
	}
	set := func(name, value string) {
		unset(name)
		m.Env = append(m.Env, name+"="+value)
	}
	unset("SLURM_ARRAY_TASK_ID")
	set("SLURM_CLUSTER_NAME", c.Name)
	set("SLURM_JOB_ID", strconv.Itoa(int(e.Job)))
	set("SLURM_JOBID", strconv.Itoa(int(e.Job)))
	set("SLURM_JOB_UID", strconv.Itoa(int(e.UID)))
	set("SLURM_JOB_NAME", strings.ReplaceAll(e.Name, "\x00", " ")) // no environment can hold NUL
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

// recipients returns the distinct addresses of --mail-user, or else that of the job's owner.
func recipients(c *settings.Cluster, e *job.MailEvent) []string {
	list, _ := slurm.MailRecipients(e.Recipient) // the submitting command warned about the skipped entries
	if list == "" {
		return []string{c.Mail.DefaultAddress(e.Owner)}
	}
	return slices.Compact(slices.Sorted(strings.SplitSeq(list, ",")))
}

// cutAt splits valid UTF-8 before the first character that ends beyond limit bytes.
func cutAt(text string, limit int) (head, rest string) {
	if len(text) <= limit {
		return text, ""
	}
	for !utf8.RuneStart(text[limit]) {
		limit--
	}
	return text[:limit], text[limit:]
}

// plainBody returns a body that every mail program takes for text. It quotes what the job's owner has chosen.
func plainBody(body string) string {
	var out strings.Builder
	for line := range strings.Lines(english.PrintableLines(body)) {
		line = strings.TrimSuffix(line, "\n")
		for more := true; more; more = line != "" {
			var head string
			head, line = cutAt(line, maxLineBytes)
			// GNU Mailutils before 3.13 takes a tilde for a command even without a terminal (CVE-2021-32749), and
			// sendmail ends the mail at a lone dot unless it is told otherwise.
			if strings.HasPrefix(head, "~") || head == "." {
				out.WriteByte(' ')
			}
			out.WriteString(head + "\n")
		}
	}
	return out.String()
}

// runProgram runs the mail program once for each recipient of m, because s-nail refuses a list in one argument, and a
// site's program may read only $3. If ctx is canceled, it kills the program's whole process group.
func runProgram(ctx context.Context, m *Message) error {
	body := plainBody(m.Body)
	var errs []error
	for _, to := range m.To {
		if to == "" || strings.Contains(to, ",") || !slurm.ValidMailUser(to) {
			errs = append(errs, fmt.Errorf("%q is not a mail address; use --mail-user", to))
			continue
		}
		err := siteprogram.Run(ctx, programTimeout, []string{m.Program, "-s", m.Subject, to}, func(cmd *exec.Cmd) {
			cmd.Env = m.Env
			cmd.Dir = "/"
			cmd.Stdin = strings.NewReader(body)
		})
		if err != nil && ctx.Err() != nil {
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("send to %s: %w", to, err))
		}
	}
	return errors.Join(errs...)
}
