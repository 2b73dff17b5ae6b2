package test

import (
	"fmt"
	"go/doc"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/tools/go/packages"
)

const packagesPage = "../docs/internals/packages.md"

const packagesIntroduction = `# Packages

<!-- Generated from the package comments by make generate. Do not edit. -->

Use this page to find the package that owns a feature. ` + "`go doc ./PACKAGE`" + ` describes a package's main types, and
` + "`test/deps_test.go`" + ` defines which layers may import which.
`

// packageSections are the headings of the page, in order. A package appears under the last one that matches.
var packageSections = []struct{ title, patterns string }{
	{"Data model and state", "job/... gres/... health/... partition/... event state"},
	{"Scheduler", "sched/..."},
	{"Accounting", "accounting/..."},
	{"Controller", "ctld/..."},
	{"RPC handlers", "ctld/handler/..."},
	{"Leader tasks", "ctld/leader/..."},
	{"Node", "noded/..."},
	{"Protocols and Slurm formats", "api/... slurm/... agent"},
	{"Configuration", "conf/..."},
	{"Programs", "cmd/..."},
	{"Utilities", "internal/..."},
	{"Tests and test tools", "test/..."},
}

// synopsis returns the first sentence of a package's comment, without the package's name.
func synopsis(t *testing.T, p *packages.Package) string {
	t.Helper()
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.PackageClauseOnly|parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		words := strings.SplitN(new(doc.Package).Synopsis(file.Doc.Text()), " ", 3)
		if len(words) == 3 && (words[0] == "Package" || words[0] == "Command") {
			return strings.ToUpper(words[2][:1]) + strings.ReplaceAll(words[2][1:], "|", `\|`)
		}
	}
	t.Errorf(`%s has no comment that begins with "Package NAME" or "Command NAME"`, p.PkgPath)
	return ""
}

func TestPackagesPage(t *testing.T) {
	pkgs := load(t, packages.NeedName|packages.NeedFiles, "./...")
	slices.SortFunc(pkgs, func(a, b *packages.Package) int { return strings.Compare(a.PkgPath, b.PkgPath) })
	rows := map[string]string{}
	for _, p := range pkgs {
		if len(p.GoFiles) == 0 {
			continue // it has only tests
		}
		path := strings.TrimPrefix(p.PkgPath, module)
		var title string
		for _, section := range packageSections {
			if within(section.patterns, path) {
				title = section.title
			}
		}
		if title == "" {
			t.Errorf("%s belongs to no section of %s", path, packagesPage)
		}
		rows[title] += fmt.Sprintf("| `%s` | %s |\n", path, synopsis(t, p))
	}
	want := packagesIntroduction
	for _, section := range packageSections {
		want += "\n## " + section.title + "\n\n| Package | Role |\n|---|---|\n" + rows[section.title]
	}
	if os.Getenv("MUSTER_GENERATE") != "" {
		if err := os.WriteFile(packagesPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(packagesPage)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Errorf("%s is out of date; run make generate (-want +got):\n%s", packagesPage, diff)
	}
}
