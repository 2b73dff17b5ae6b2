package main

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"muster/test/compat/slurmdiff"
)

const repositoryRoot = "../.."

// verifiesComment matches the comment with which a test declares that it checks the value or effect
// of some names. It captures the command (* for all), the kind of entry and the names.
var verifiesComment = regexp.MustCompile(`(?m)^\s*(?://|#) Verifies: (\S+) (\S+) (.+)$`)

// declaredNames returns the names in the Verifies comments of all tests, each with its file.
func declaredNames(t *testing.T) map[slurmdiff.Name]string {
	t.Helper()
	names := make(map[slurmdiff.Name]string)
	err := fs.WalkDir(os.DirFS(repositoryRoot), ".", func(path string, _ fs.DirEntry, err error) error {
		inTestDirectory := strings.HasPrefix(path, "test/") && slices.Contains([]string{".go", ".txtar"}, filepath.Ext(path))
		if err != nil || !inTestDirectory && !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(filepath.Join(repositoryRoot, path))
		for _, match := range verifiesComment.FindAllStringSubmatch(string(text), -1) {
			for _, name := range strings.Fields(match[3]) {
				names[slurmdiff.Name{Command: match[1], Kind: match[2], Name: name}] = path
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// canonicalName folds the case of the kinds of names that the commands match case-insensitively.
func canonicalName(n slurmdiff.Name) slurmdiff.Name {
	if n.Kind != "option" && n.Kind != "letter" {
		n.Name = strings.ToLower(n.Name)
	}
	return n
}

// markUntested changes the status of the supported entries that no test verifies. A Verifies
// comment for a name that the page lacks fails the test.
func markUntested(t *testing.T, all []*surface) {
	t.Helper()
	recorded, err := slurmdiff.Verified(filepath.Join(repositoryRoot, "test", "compat", "slurmdiff"))
	if err != nil {
		t.Fatal(err)
	}
	declared := declaredNames(t)
	verified := make(map[slurmdiff.Name]bool)
	for _, name := range slices.AppendSeq(recorded, maps.Keys(declared)) {
		verified[canonicalName(name)] = true
	}
	listed := make(map[slurmdiff.Name]bool)
	for _, s := range all {
		for kind, entries := range s.entries {
			for i, e := range entries {
				name := canonicalName(slurmdiff.Name{Command: s.command, Kind: kind, Name: e.name})
				inAnyCommand := slurmdiff.Name{Command: "*", Kind: kind, Name: name.Name}
				listed[name] = true
				listed[inAnyCommand] = true
				isVerified := verified[name] || verified[inAnyCommand]
				if notes, ok := strings.CutPrefix(e.status, supported); ok && !isVerified {
					entries[i].status = untested + notes
				}
			}
		}
	}
	for name, file := range declared {
		if !listed[canonicalName(name)] {
			t.Errorf("%s verifies the %s %s of %s, which the compatibility page does not list", file, name.Kind, name.Name, name.Command)
		}
	}
}

// Verifies: * option help usage version
func TestHelpOptions(t *testing.T) {
	for _, s := range surfaces() {
		for option, want := range map[string]string{"help": "Usage: " + s.command, "usage": "Usage: " + s.command, "version": "slurm 26.05"} {
			if !slices.ContainsFunc(s.entries["option"], func(e entry) bool { return e.name == option }) {
				continue
			}
			if code, stdout, _ := runOffline(t, "/", "", s.command, "--"+option); code != 0 || !strings.HasPrefix(stdout, want) {
				t.Errorf("%s --%s: exit code %d, output %.40q; want %q", s.command, option, code, stdout, want)
			}
		}
	}
}
