//go:build full

package mail

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/job"
	"muster/test/framework/executable"
	"muster/test/framework/poll"
)

// recorder takes the place of sendmail, so nothing is sent.
const recorder = `#!/bin/sh
cat >"$0.$$.new" && mv "$0.$$.new" "$0.$$.mail"
`

// installProgram returns a wrapper of a real mail program, and the pattern of the files with the mails that it sends.
func installProgram(t *testing.T, name, settings string) (wrapper, mails string) {
	program := filepath.Join(cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache")), "muster/mail/usr/bin", name)
	if libraries, err := exec.Command("ldd", program).Output(); err != nil || bytes.Contains(libraries, []byte("not found")) {
		t.Skipf("%s or one of its libraries is not installed; run test/packages.sh", name)
	}
	dir := t.TempDir()
	for file, text := range map[string]string{
		"sendmail": recorder,
		"mailrc":   fmt.Sprintf(settings, filepath.Join(dir, "sendmail")),
		"mail":     fmt.Sprintf("#!/bin/sh\nHOME=%[1]s MAILRC=%[1]s/mailrc exec %[2]s \"$@\"\n", dir, program),
	} {
		if err := executable.Write(filepath.Join(dir, file), []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "mail"), filepath.Join(dir, "sendmail.*.mail")
}

// readMail decodes a recorded mail as a mail reader does.
func readMail(t *testing.T, file string) (header mail.Header, subject, body string) {
	t.Helper()
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(raw) {
		if len(line) > 999 {
			t.Errorf("a line has %d bytes, which mail servers refuse", len(line))
		}
	}
	m, err := mail.ReadMessage(bytes.NewReader(raw))
	if err != nil {
		t.Fatalf("%v in\n%s", err, raw)
	}
	switch m.Header.Get("Content-Transfer-Encoding") {
	case "quoted-printable":
		m.Body = quotedprintable.NewReader(m.Body)
	case "base64":
		m.Body = base64.NewDecoder(base64.StdEncoding, m.Body)
	}
	text, err := io.ReadAll(m.Body)
	if err != nil {
		t.Fatal(err)
	}
	if subject, err = new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject")); err != nil {
		t.Fatal(err)
	}
	return m.Header, subject, strings.ReplaceAll(string(text), "\r\n", "\n")
}

func TestRealPrograms_SendUsersTextAsText(t *testing.T) {
	for program, settings := range map[string]string{
		"s-nail":         "set mta=%s\n",
		"bsd-mailx":      "set sendmail=%s\n",
		"mail.mailutils": "set sendmail=\"sendmail:%s\"\nset mime\n",
	} {
		for _, c := range []struct{ title, recipient, name, body, wantTo string }{
			{"no body", "", "sim", "", "anna@example.org"},
			{"progress bar", "", "Größe", "50%|█████\n", "anna@example.org"},
			{"two recipients", "a@a.invalid, b@b.invalid", "sim", "text\n", "a@a.invalid b@b.invalid"},
			{"unusual addresses", "o'neil@a.invalid,a+b=c@a.invalid", "sim", "text\n", "a+b=c@a.invalid o'neil@a.invalid"},
			{"other than addresses", "-v,|true,./file,+folder,a@a.invalid", "sim", "text\n", "a@a.invalid"},
			{"broken text", "", "a\xff\x00\x1b", "\xff\x00\x1b[0m\r█\n", "anna@example.org"},
			{"long lines", "", strings.Repeat("ä", 512), strings.Repeat("█", 2000) + "\n", "anna@example.org"},
			{"headers and escapes", "", "x\nBcc: c@a.invalid -c $HOME", "Bcc: c@a.invalid\n\n~b c@a.invalid\n~s other\n.\nFrom here\n", "anna@example.org"},
		} {
			t.Run(program+"/"+c.title, func(t *testing.T) {
				m := compose(newFakeCore(t).Snapshot(), &job.MailEvent{Event: job.MailFail, Job: 1, Owner: "anna", Name: c.name, Recipient: c.recipient})
				var pattern string
				m.Program, pattern = installProgram(t, program, settings)
				m.Body = c.body
				if err := runProgram(t.Context(), m); err != nil {
					t.Fatal(err)
				}
				var files, to []string
				poll.UntilWithin(t, 20*time.Second, "the mails are recorded", func() bool { // bsd-mailx does not wait for sendmail
					files, _ = filepath.Glob(pattern)
					return len(files) >= len(m.To)
				})
				for _, file := range files {
					header, subject, body := readMail(t, file)
					to = append(to, strings.Trim(header.Get("To"), "<>"))
					if subject != m.Subject || body != plainBody(c.body) || header.Get("Bcc")+header.Get("Cc") != "" {
						t.Errorf("got the header %q and the body %q, want the subject %q and the body %q", header, body, m.Subject, plainBody(c.body))
					}
					if kind := header.Get("Content-Type"); strings.Contains(c.body, "█") && !strings.Contains(strings.ToLower(kind), "utf-8") {
						t.Errorf("UTF-8 is labeled as %q", kind)
					}
				}
				if slices.Sort(to); strings.Join(to, " ") != c.wantTo {
					t.Errorf("the mails went to %q, want %s", to, c.wantTo)
				}
			})
		}
	}
}
