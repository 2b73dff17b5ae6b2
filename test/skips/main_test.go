package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const sampleLog = `{"Action":"pass","Package":"m/a","Test":"TestPlain"}
{"Action":"output","Package":"m/a","Test":"TestLua","Output":"    a_test.go:7: running as root\n"}
{"Action":"output","Package":"m/a","Test":"TestLua","Output":"    a_test.go:9: needs Lua:\n"}
{"Action":"output","Package":"m/b","Test":"TestLua","Output":"    b_test.go:9: another package\n"}
{"Action":"output","Package":"m/a","Test":"TestLua","Output":"        not found\n"}
{"Action":"output","Package":"m/a","Test":"TestLua","Output":"--- SKIP: TestLua (0.00s)\n"}
{"Action":"skip","Package":"m/a","Test":"TestLua"}
{"Action":"skip","Package":"m/untested"}
`

func TestCheck(t *testing.T) {
	const unexpected = "unexpected skip of m/a.TestLua: needs Lua:"
	for _, c := range []struct{ name, log, list, wantErr string }{
		{"expected", sampleLog, "# comment\n\nm/a.TestLua   ^needs Lua\n", ""},
		{"second line of the reason", sampleLog, ".* not found$", ""},
		{"not listed", sampleLog, "", unexpected},
		{"another reason", sampleLog, "m/a.TestLua needs FUSE", unexpected},
		{"an earlier message", sampleLog, "m/a.TestLua root", unexpected},
		{"a prefix of the name", sampleLog, "m/a.Test needs Lua", unexpected},
		{"no reason", sampleLog, "m/a.TestLua", "has no reason"},
		{"bad pattern", sampleLog, "m/a.TestLua (", "missing closing )"},
		{"empty log", "", "", "no test has passed"},
		{"truncated log", sampleLog[:80], "", "read the test log"},
	} {
		t.Run(c.name, func(t *testing.T) {
			list := filepath.Join(t.TempDir(), "list")
			if err := os.WriteFile(list, []byte(c.list), 0o644); err != nil {
				t.Fatal(err)
			}
			err := check(strings.NewReader(c.log), []string{list})
			if (err == nil) != (c.wantErr == "") || err != nil && !strings.Contains(err.Error(), c.wantErr) {
				t.Errorf("got error %v, want %q", err, c.wantErr)
			}
		})
	}
}
