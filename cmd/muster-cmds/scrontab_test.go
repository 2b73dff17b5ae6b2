package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// scrontab reports these errors before it contacts the cluster.
func TestScrontab_ClientSideErrors(t *testing.T) {
	dir := t.TempDir()
	bad := filepath.Join(dir, "bad")
	if err := os.WriteFile(bad, []byte("#SCRON --nosuch\n@daily true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args           []string
		stdin          string
		stdout, stderr string
	}{
		{[]string{"a", "b"}, "", "", "Usage: scrontab"},
		{[]string{"-e", "a"}, "", "", "Usage: scrontab"},
		{[]string{"/nosuch"}, "", "", "scrontab: fatal: failed to open /nosuch\n"},
		{[]string{"-u", "nosuchuser", "-l"}, "", "", "scrontab: fatal: Could not find user nosuchuser\n"},
		{[]string{"-"}, "x\n", "There are errors in your crontab.\n", "scrontab: error: line 1: neither"},
		{nil, "@daily true\n* * * *\n", "There are errors in your crontab.\n", "scrontab: error: line 2: "},
		{[]string{bad}, "", "There are errors in your crontab.\n", "scrontab: error: line 2: unrecognized option '--nosuch'"},
		{[]string{"-"}, "#SCRON script\n@daily true\n", "There are errors in your crontab.\n", "Invalid option found in #SCRON line: script"},
		{[]string{"-"}, "#SCRON -t never\n@daily true\n", "There are errors in your crontab.\n", "Invalid --time specification"},
	} {
		code, stdout, stderr := runOffline(t, dir, c.stdin, append([]string{"scrontab"}, c.args...)...)
		if code != 1 || stdout != c.stdout || !strings.Contains(stderr, c.stderr) {
			t.Errorf("scrontab %q: exit %d, %q, %q; want %q and %q", c.args, code, stdout, stderr, c.stdout, c.stderr)
		}
	}
}
