package docs

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

const repositoryRoot = "../../.."

// The pages that run on hosts of their own.
const (
	readmePage     = "README.md"
	quickStartPage = "docs/admin/quick-start.md"
	migrationPage  = "docs/admin/migrating.md"
	kubernetesPage = "docs/admin/kubernetes.md" // test/install/kubernetes runs it
)

// installationPages set up the cluster for the other guides, in this order.
var installationPages = []string{
	"docs/admin/installation.md",
	"docs/admin/ssh.md",
	"docs/admin/web.md", // installs the package on the portal, which the next page uses
	"docs/admin/secrets.md",
}

// operationPages change that cluster. Each continues from the state that the previous one left.
var operationPages = []string{
	"docs/admin/configuration.md",
	"docs/admin/nodes.md",
	"docs/admin/accounts.md",
	"docs/admin/budgets.md",
	"docs/admin/partitions.md",
	"docs/admin/backup.md",
	"docs/admin/upgrading.md",
	"docs/admin/controllers.md",
	"docs/admin/controller-repair.md",
	"docs/admin/compromised-keys.md",
}

// completePages are the pages on which every code block is run or skipped with a reason.
var completePages = slices.Concat([]string{readmePage, quickStartPage, migrationPage}, installationPages, operationPages)

// crontabPattern matches a crontab line and captures the text after the schedule.
var crontabPattern = regexp.MustCompile(`(?m)^(?:(?:[\d*][\d*/,-]* +){4}[\w*/,-]+|@[a-z]+) +([a-z/].*)$`)

// listPages returns the names of the pages that match a pattern, relative to the repository.
func listPages(t *testing.T, pattern string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(repositoryRoot, pattern))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no pages match %s: %v", pattern, err)
	}
	for i := range paths {
		paths[i] = paths[i][len(repositoryRoot)+1:]
	}
	return paths
}

// loadPage returns the steps of a page, and whether it has any directive.
func loadPage(t *testing.T, page string) (steps []Step, hasDirectives bool) {
	t.Helper()
	source, err := os.ReadFile(filepath.Join(repositoryRoot, page))
	if err != nil {
		t.Fatal(err)
	}
	steps, err = Parse(source)
	if err != nil {
		t.Fatalf("%s: %v", page, err)
	}
	return steps, bytes.Contains(source, []byte("<!-- test:"))
}

func TestBlocksAreMarked(t *testing.T) {
	for _, page := range append(listPages(t, "docs/*/*.md"), readmePage) {
		steps, hasDirectives := loadPage(t, page)
		isComplete := slices.Contains(completePages, page)
		if hasDirectives && !isComplete && filepath.Dir(page) != "docs/admin" {
			t.Errorf("%s has directives, but only pages in docs/admin are run", page)
		}
		for _, step := range steps {
			if step.Action == Unmarked && (isComplete || crontabPattern.MatchString(step.Text)) {
				t.Errorf("%s:%d: this block is not tested; add prompts or a directive as docs/internals/testing.md describes", page, step.Line)
			}
		}
	}
}
