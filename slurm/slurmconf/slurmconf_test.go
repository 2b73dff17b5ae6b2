package slurmconf

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The rules for nodes and partitions are compared with a real slurmctld in test/compat/importdiff.

// writeFiles creates files in a new directory and returns the path of slurm.conf in it.
func writeFiles(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "slurm.conf")
}

func TestLoad_Settings(t *testing.T) {
	for _, test := range []struct {
		name, text, key string
		want            string
		line, warnings  int
	}{
		{"continuation", "\nLicenses=a,\\ # first\nb", "Licenses", "a,b", 2, 0},
		{"even backslashes", "TmpFS=/a\\\\\nKillWait=5", "TmpFS", `/a\`, 1, 0},
		{"escaped comment", `TmpFS=/a\#b#c`, "tmpfs", "/a#b", 1, 0},
		{"quotes", "RebootProgram = \"/sbin/shutdown -r\"\r\n", "RebootProgram", "/sbin/shutdown -r", 1, 0},
		{"last wins", "KillWait=1\nkillwait=2", "KillWait", "2", 2, 1},
		{"precedence", "DefMemPerNode=1\nDefMemPerCPU=2", "DefMemPerCPU", "", 0, 1},
		{"default", "ClusterName=c", "KillWait", "30", 0, 0},
		{"derived default", "PrologEpilogTimeout=9", "EpilogTimeout", "9", 0, 0},
		{"correction", "MinJobAge=1", "MinJobAge", "2", 1, 1},
		{"typographic quotes", "RebootProgram=“/sbin/shutdown -r”", "RebootProgram", "/sbin/shutdown -r", 1, 0},
		{"dash in a range", "SuspendExcNodes=n[1–4]", "SuspendExcNodes", "n[1-4]", 1, 0},
		{"pasted characters in a path", "TmpFS=\"/a\u3000–b\"", "TmpFS", "/a\u3000–b", 1, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			c, err := Load(writeFiles(t, map[string]string{"slurm.conf": test.text}))
			if err != nil {
				t.Fatal(err)
			}
			if got := c.Get(test.key); got.Value != test.want || got.Line != test.line || len(c.Warnings) != test.warnings {
				t.Errorf("got %+v with warnings %v, want %q from line %d with %d warnings", got, c.Warnings, test.want, test.line, test.warnings)
			}
		})
	}
}

func TestLoad_Include(t *testing.T) {
	original := writeFiles(t, map[string]string{"slurm.conf": "", "both.conf": "Prolog=/original"})
	elsewhere := filepath.Join(filepath.Dir(writeFiles(t, map[string]string{"shared.conf": "Prolog=/elsewhere"})), "shared.conf")
	c, err := Load(writeFiles(t, map[string]string{
		"slurm.conf": "ClusterName=Site\nInclude %c.conf\ninclude /no/such/etc/d/abs.conf\ninclude d/*.inc\n" +
			"include " + filepath.Dir(original) + "/both.conf\ninclude " + elsewhere,
		"site.conf":   "Prolog=/cluster",
		"d/abs.conf":  "Prolog=/absolute\ninclude nested.conf",
		"nested.conf": "Prolog=/nested",
		"d/1.inc":     "Prolog=/pattern",
		"both.conf":   "Prolog=/copy",
		"shared.conf": "Prolog=/unrelated",
	}))
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, p := range c.All("Prolog") {
		got += p.Value
	}
	if want := "/cluster/absolute/nested/pattern/copy/elsewhere"; got != want {
		t.Errorf("got the prologs %s, want %s", got, want)
	}
	if !slices.ContainsFunc(c.Warnings, func(w Warning) bool { return strings.Contains(w.Reason, "both.conf was read instead") }) {
		t.Errorf("no warning about the copy of both.conf in %v", c.Warnings)
	}
}

func TestLoad_IncludesOtherSlurmConf(t *testing.T) {
	shared := writeFiles(t, map[string]string{"slurm.conf": "Prolog=/shared"})
	c, err := Load(writeFiles(t, map[string]string{"slurm.conf": "Include " + shared}))
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Get("Prolog").Value; got != "/shared" {
		t.Errorf("got the prolog %q, want /shared", got)
	}
}

func TestLoad_Errors(t *testing.T) {
	for text, want := range map[string]string{
		"include slurm.conf":                   "include cycle",
		"\ninclude missing.conf":               "slurm.conf:2: Include=missing.conf",
		"":                                     "has no settings",
		"# KillWait=5\n":                       "has no settings",
		"K\x00i\x00":                           "NUL bytes",
		"include /dev/zero":                    "limit of 16 MiB",
		"\nKillWait 5":                         "slurm.conf:2: expected NAME=VALUE",
		"KillWait＝5":                           "U+FF1D",
		"KillWait=５":                           "slurm.conf:1: the value of KillWait contains U+FF15",
		"PrivateData=jobs\xa0":                 "the byte 0xA0",
		"PrivateData=jobs, usage":              "after the value of PrivateData; remove the spaces",
		"PrivateData=\"jobs":                   "is not closed",
		"ConstrainDevices=yes.":                "want YES or NO",
		"NodeName=":                            "want the names of nodes",
		"include %c.conf":                      "needs a ClusterName",
		"NodeName=n[1-2]\nNodeName=n2":         "node n2 is already defined",
		"NodeName=n[1-3] NodeAddr=a[1-2]":      "2 values for 3 nodes",
		"NodeName=n1 CPUs=many":                "CPUs=many: want a number",
		"NodeName=n1 State=ASLEEP":             "State=ASLEEP",
		"PartitionName=p\nPartitionName=p":     "already defined",
		"PartitionName=p AllowGroups=a, b":     `expected NAME=VALUE at "b"`,
		"PartitionName=p RootOnly=y":           "want YES or NO",
		"PartitionName=DEFAULT MaxTime=1week":  "MaxTime=1week",
		"PartitionName=p OverSubscribe=ALWAYS": "OverSubscribe=ALWAYS",
	} {
		_, err := Load(writeFiles(t, map[string]string{"slurm.conf": text}))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got error %v, want %q", text, err, want)
		}
	}
}

func TestLoad_StopsIncludesThatMultiply(t *testing.T) {
	files := map[string]string{"slurm.conf": "include 0", "30": "KillWait=1"}
	for i := range 30 {
		files[strconv.Itoa(i)] = strings.Repeat("include "+strconv.Itoa(i+1)+"\n", 2)
	}
	if _, err := Load(writeFiles(t, files)); err == nil || !strings.Contains(err.Error(), "limit of 10000 files") {
		t.Errorf("got %v", err)
	}
}

func TestLoad_DoesNotQuoteAPassword(t *testing.T) {
	if _, err := Load(writeFiles(t, map[string]string{"slurm.conf": "StoragePass=open sesame"})); err == nil || strings.Contains(err.Error(), "open") || strings.Contains(err.Error(), "sesame") {
		t.Errorf("got %v", err)
	}
}
