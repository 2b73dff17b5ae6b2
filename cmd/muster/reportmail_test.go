package main

import (
	"context"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// sendmail must get the recipients as arguments and a message that decodes back to the report.
func TestReportMail_Send(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "sendmail")
	script := "#!/bin/sh\nprintf '%s\\n' \"$@\" >" + dir + "/args\ncat >" + dir + "/message\n"
	if err := os.WriteFile(program, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	to, err := parseRecipients("Ops <ops@example.org>, -x@example.org")
	if err != nil {
		t.Fatal(err)
	}
	body := "account,user\nfüße," + strings.Repeat("x=", 100) + "\n"
	m := &reportMail{to: to, subject: "clüster: usage, yesterday\nBcc: eve@example.org", file: "usage.csv", format: "csv", body: []byte(body)}
	if err := m.send(t.Context(), program); err != nil {
		t.Fatal(err)
	}
	if args, err := os.ReadFile(dir + "/args"); string(args) != "-i\n--\nops@example.org\n-x@example.org\n" {
		t.Errorf("the mail server was called with %q (%v)", args, err)
	}
	f, err := os.Open(dir + "/message")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	got, err := mail.ReadMessage(f)
	if err != nil {
		t.Fatal(err)
	}
	if subject, err := new(mime.WordDecoder).DecodeHeader(got.Header.Get("Subject")); subject != m.subject || got.Header.Get("Bcc") != "" {
		t.Errorf("subject %q (%v), Bcc %q", subject, err, got.Header.Get("Bcc"))
	}
	if d := got.Header.Get("Content-Disposition"); d != "attachment; filename=usage.csv" {
		t.Errorf("disposition %q", d)
	}
	if text, err := io.ReadAll(quotedprintable.NewReader(got.Body)); string(text) != body {
		t.Errorf("body = %q (%v)", text, err)
	}
}

func TestReportMail_SendErrors(t *testing.T) {
	dir := t.TempDir()
	refusing := filepath.Join(dir, "sendmail")
	if err := os.WriteFile(refusing, []byte("#!/bin/sh\necho no such\necho user >&2\nexit 67\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	to, err := parseRecipients("ops@example.org")
	if err != nil {
		t.Fatal(err)
	}
	m := &reportMail{to: to, format: "text"}
	hanging := filepath.Join(dir, "hanging")
	if err := os.WriteFile(hanging, []byte("#!/bin/sh\nsleep 30 &\nexec sleep 30\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := m.send(ctx, hanging); err == nil || !strings.Contains(err.Error(), "hangs") {
		t.Errorf("hung mail server: got error %v", err)
	}
	for program, want := range map[string]string{refusing: "exit status 67: no such user", filepath.Join(dir, "none"): "install a mail server"} {
		if err := m.send(t.Context(), program); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v, want one line with %q", program, err, want)
		}
	}
	if _, err := parseRecipients("ops"); err == nil {
		t.Error("\"ops\" was accepted as an address")
	}
}
