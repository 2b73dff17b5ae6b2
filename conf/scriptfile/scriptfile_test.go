package scriptfile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/conf"
	"muster/conf/scriptfile"
)

const awkward = "-- '''\r\nx = \"\"\"\\n\x01é\"\n[submit]\nscript = 'other'\n'"

func value(t *testing.T, text, key string) any {
	t.Helper()
	values, err := conf.Values(text)
	if err != nil {
		t.Fatal(err)
	}
	return values["submit"].(map[string]any)[key]
}

func TestLiteral(t *testing.T) {
	for source, want := range map[string]string{"a\n\\b\n": "a\n\\b\n", awkward: awkward, "'\xe9'": `'\233'`} {
		if got := value(t, "[submit]\nprogram = "+scriptfile.Literal(source), "program"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestReadClusterFile(t *testing.T) {
	dir := t.TempDir()
	path, script := filepath.Join(dir, "cluster.toml"), filepath.Join(dir, "a.lua")
	write := func(name, text string) {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(path, "[submit]\nscript = \"a.lua\" # the policy\n")
	if _, err := scriptfile.ReadClusterFile(path); err == nil {
		t.Error("a missing script was accepted")
	}
	check := func(want string) {
		t.Helper()
		text, err := scriptfile.ReadClusterFile(path)
		if err != nil || value(t, string(text), "embedded") != want {
			t.Fatalf("got %v and %s, want the script %q", err, text, want)
		}
		write(path, string(text))
	}
	write(script, awkward)
	check(strings.ReplaceAll(awkward, "\r\n", "\n"))
	write(script, "edited")
	check("edited")
	if err := os.Remove(script); err != nil {
		t.Fatal(err)
	}
	check("edited")
}
