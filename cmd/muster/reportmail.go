package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"os/exec"
	"strings"
	"time"

	"muster/internal/siteprogram"
)

// sendmailPath is the sendmail(8)-compatible program that every mail server provides. The path is
// absolute because cron's PATH lacks its directory.
const sendmailPath = "/usr/sbin/sendmail"

// mailTimeout bounds sendmail's run time, so that cron jobs do not pile up behind a hung mail
// server.
const mailTimeout = 5 * time.Minute

// reportMail is an email that carries a report.
type reportMail struct {
	to      []*mail.Address
	subject string
	file    string // attachment name for CSV and JSON, such as usage.csv
	format  string
	body    []byte
}

// parseRecipients parses a comma-separated list of email addresses.
func parseRecipients(list string) ([]*mail.Address, error) {
	to, err := mail.ParseAddressList(list)
	if err != nil {
		return nil, fmt.Errorf("--mail %q: want comma-separated addresses: %w", list, err)
	}
	return to, nil
}

// send passes the mail to a sendmail-compatible program, which is killed if ctx ends first.
func (m *reportMail) send(ctx context.Context, program string) error {
	args := []string{program, "-i", "--"}
	for _, a := range m.to {
		args = append(args, a.Address)
	}
	message, err := m.message()
	if err != nil {
		return err
	}
	err = siteprogram.Run(ctx, mailTimeout, args, func(cmd *exec.Cmd) { cmd.Stdin = bytes.NewReader(message) })
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("report: failed to send mail: %s does not exist; install a mail server on this host", program)
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("report: failed to send mail: %s timed out and was killed; check whether the mail server hangs", program)
	}
	if err != nil {
		return fmt.Errorf("report: failed to send mail: %s: %s", program, strings.Join(strings.Fields(err.Error()), " "))
	}
	return nil
}

// message renders the mail (RFC 5322, RFC 2045). The mail server adds the sender and date.
func (m *reportMail) message() ([]byte, error) {
	kind := map[string]string{"csv": "text/csv", "json": "application/json", "html": "text/html"}[m.format]
	if kind == "" {
		kind = "text/plain"
	}
	var b bytes.Buffer
	to := make([]string, len(m.to))
	for i, a := range m.to {
		to[i] = a.String()
	}
	fmt.Fprintf(&b, "To: %s\nSubject: %s\nAuto-Submitted: auto-generated\nMIME-Version: 1.0\n", strings.Join(to, ",\n "), mime.QEncoding.Encode("utf-8", m.subject))
	fmt.Fprintf(&b, "Content-Type: %s; charset=utf-8\nContent-Transfer-Encoding: quoted-printable\n", kind)
	if m.format == "csv" || m.format == "json" {
		fmt.Fprintf(&b, "Content-Disposition: %s\n", mime.FormatMediaType("attachment", map[string]string{"filename": m.file}))
	}
	b.WriteString("\n")
	w := quotedprintable.NewWriter(&b)
	_, err := w.Write(m.body)
	err = errors.Join(err, w.Close())
	return bytes.ReplaceAll(b.Bytes(), []byte("\r\n"), []byte("\n")), err
}
