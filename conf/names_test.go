package conf

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"muster/internal/naming"
	"muster/internal/textfile/textfiletest"
	"muster/job"
	"muster/partition"
)

const partitionHead = "name = 'c'\n[[node]]\nnames = 'n1'\n[[partition]]\nname = 'p'\n"

func TestNames_SplitAtCommasAndMatchInAnyCase(t *testing.T) {
	for _, line := range []string{`deny_accounts = "vision,lab"`, `deny_accounts = ["x", "vision, Lab,"]`, `deny_qos = "Low,high"`, `allow_groups = "a,b"`, `allow_groups = ""`} {
		f, err := Parse("f", []byte(partitionHead+line))
		if err != nil {
			t.Fatal(err)
		}
		p := &f.Cluster.Partitions[0]
		if reason, _ := p.CheckAccess(&partition.Requester{UID: 1000, Account: "lab", QOS: "low", Groups: []string{"c"}}); reason == job.ReasonNone {
			t.Errorf("%s admits the job", line)
		}
		if reason, why := p.CheckAccess(&partition.Requester{UID: 1000, Account: "z", QOS: "z", Groups: []string{"b"}}); reason != job.ReasonNone && !slices.Contains(p.AllowGroups, "") {
			t.Errorf("%s: %s", line, why)
		}
	}
}

func TestNames_InvalidOnesLoadButAreRefusedInANewFile(t *testing.T) {
	for line, want := range map[string]string{
		`deny_accounts = "lab vision"`: `f:6: deny_accounts: "lab vision" is not a valid name for an account`,
		`allow_groups = ["“vision”"]`:  "U+201C",
		`qos = "a,b"`:                  "','",
		`allow_qos = ""`:               "empty",
	} {
		f, err := Parse("f", []byte(partitionHead+line))
		if err != nil {
			t.Fatal(err)
		}
		if err := f.CheckNames("f", naming.Check); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", line, err, want)
		}
	}
}

func TestLoad_DoesNotDependOnHowTheFileWasSaved(t *testing.T) {
	const clean = partitionHead + "max_time = '2d' # long\ndeny_accounts = [ 'a', \"b\" ]\n[policy]\nadministrators = 'ann'\n"
	want, err := Parse("f", []byte(clean))
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "cluster.toml")
	textfiletest.Check(t, func(t *rapid.T) {
		if err := os.WriteFile(path, []byte(textfiletest.Saved(t, textfiletest.Pasted(t, clean))), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := Load(path)
		if err != nil {
			t.Fatal(err)
		}
		if changes := Diff(want, got); len(changes) > 0 {
			t.Fatal(changes)
		}
	})
}

func TestParse_NamesTheCauseOfARefusal(t *testing.T) {
	for text, want := range map[string]string{
		"\na = " + strings.Repeat("[", 3_000_000): "f:2: tables and lists are nested",
		partitionHead + "max_time = '1–00'":       "the line contains U+2013 (EN DASH)",
	} {
		if _, err := Parse("f", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %s", text, err, want)
		}
	}
	if _, err := Load("/dev/zero"); err == nil || !strings.Contains(err.Error(), "limit of 16 MiB") {
		t.Errorf("got %v", err)
	}
}
