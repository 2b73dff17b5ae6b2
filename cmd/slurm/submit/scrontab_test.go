package submit

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/cmd/slurm/cli"
	"muster/internal/nss"
	"muster/slurm/opt"
)

func TestCrontabRequest(t *testing.T) {
	text := "A=/bin\n#SCRON -J named -o out -n 2\n@daily $A/true x\n0 5 * * * /bin/date -u\n"
	entries, err := opt.ParseCrontab(text)
	if err != nil {
		t.Fatal(err)
	}
	c := &crontabCommand{in: &cli.Invocation{Name: "scrontab", Args: []string{"-"}, Now: time.Now, UID: 1000}, user: &nss.User{Name: "anna", Home: "/home/anna"}}
	r, err := c.buildRequest(text, entries)
	if err != nil || len(r.Entries) != 2 || r.Text != text || string(r.Environment) != "SLURM_GET_USER_ENV=1" {
		t.Fatalf("%+v, %v", r, err)
	}
	a := &r.Entries[0]
	b := &r.Entries[1]
	if q := &a.Job.Request; q.Name != "named" || q.Size.Tasks != 2 || q.Batch.Stdout != "out" || q.Batch.WorkDir != "/home/anna" || !q.Batch.GetUserEnv {
		t.Errorf("first: %+v", q)
	}
	if q := &b.Job.Request; q.Name != "/bin/date" || b.Cron.Spec != "0 5 * * *" || b.Cron.FirstLine != 3 || b.Cron.LastLine != 3 || q.Size.Tasks == 2 {
		t.Errorf("second: %+v of %+v", q, b.Cron)
	}
	if a.Cron.FirstLine != 1 || a.Cron.LastLine != 2 || !strings.HasSuffix(string(a.Script), "\n/bin/true x\n") {
		t.Errorf("first: lines %+v, script %q", a.Cron, a.Script)
	}
}

// The editor gets the text in a temporary file, which is removed afterwards.
func TestRunEditor(t *testing.T) {
	dir := t.TempDir()
	editor := filepath.Join(dir, "ed")
	if err := os.WriteFile(editor, []byte("#!/bin/sh\ncat \"$1\" >"+dir+"/seen\necho \"$1\" >"+dir+"/name\necho changed >\"$1\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	env := map[string]string{"EDITOR": editor, "TMPDIR": dir}
	c := &crontabCommand{in: &cli.Invocation{Getenv: func(n string) (string, bool) {
		v, ok := env[n]
		return v, ok
	}, Stdin: strings.NewReader(""), Stderr: os.Stderr}}
	got, err := c.runEditor("before\n")
	seen, _ := os.ReadFile(dir + "/seen")
	if err != nil || got != "changed\n" || string(seen) != "before\n" {
		t.Errorf("%q, %v; the editor saw %q", got, err, seen)
	}
	if left, _ := filepath.Glob(dir + "/scrontab-*"); len(left) > 0 {
		t.Errorf("temporary files left behind: %q", left)
	}
	env["VISUAL"] = "false"
	if _, err := c.runEditor("x"); err == nil {
		t.Error("runEditor succeeded although the editor failed")
	}
}
