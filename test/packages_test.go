package test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// The map names the top-level directories, and the groups of ctld and noded.
func TestMapOfTheCode_MatchesTheTree(t *testing.T) {
	const path = "docs/internals/architecture.md"
	page, err := os.ReadFile("../" + path)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Map of the code\n")
	listed := map[string]bool{"ctld": true, "noded": true}
	for _, row := range regexp.MustCompile("(?m)^\\| `([^|]*)` \\|").FindAllStringSubmatch(section, -1) {
		for dir := range strings.SplitSeq(row[1], "`, `") {
			listed[dir] = true
			if _, err := os.Stat("../" + dir); err != nil {
				t.Errorf("%s lists %s: %v", path, dir, err)
			}
		}
	}
	group := regexp.MustCompile(`^(ctld/|noded/)?[^/]+`)
	for _, p := range load(t, packages.NeedName, "./...") {
		if dir := group.FindString(strings.TrimPrefix(p.PkgPath, module)); !listed[dir] {
			t.Errorf("%s lacks %s; move %s to an existing group, or add a row", path, dir, p.PkgPath)
		}
	}
}
