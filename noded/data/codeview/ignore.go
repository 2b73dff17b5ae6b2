package codeview

import (
	"path"
	"slices"
	"strings"
)

// ignoreRule is a line of a .gitignore file; see gitignore(5).
type ignoreRule struct {
	parts     []string // patterns for path.Match, or "**"
	isNegated bool
	needsDir  bool
}

func parseIgnoreRules(text string) (rules []ignoreRule) {
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, " \r\n")
		if line == "" || line[0] == '#' {
			continue
		}
		var r ignoreRule
		line, r.isNegated = strings.CutPrefix(line, "!")
		line, r.needsDir = strings.CutSuffix(line, "/")
		if !strings.Contains(line, "/") {
			line = "**/" + line
		}
		if strings.HasSuffix(line, "/**") { // everything inside, but not the directory itself
			line += "/*"
		}
		r.parts = strings.Split(strings.ReplaceAll(strings.TrimPrefix(line, "/"), "[!", "[^"), "/")
		rules = append(rules, r)
	}
	return rules
}

// matches reports whether the rule applies to a path below the directory of its file.
func (r *ignoreRule) matches(names []string, isDir bool) bool {
	if r.needsDir && !isDir {
		return false
	}
	// reached[i] says that the parts so far can match the first i names.
	reached := make([]bool, len(names)+1)
	reached[0] = true
	for _, part := range r.parts {
		if part == "**" {
			for i := range names {
				reached[i+1] = reached[i+1] || reached[i]
			}
			continue
		}
		for i, name := range slices.Backward(names) {
			isMatch, _ := path.Match(part, name) // as in Git, a malformed pattern matches nothing
			reached[i+1] = reached[i] && isMatch
		}
		reached[0] = false
	}
	return reached[len(names)]
}

// isIgnored reports whether Git would ignore a file. rulesOf returns the rules of a directory.
func isIgnored(file string, rulesOf func(dir string) []ignoreRule) bool {
	names := strings.Split(file, "/")
	for end := 1; end <= len(names); end++ {
		verdict := false
		for depth := range end {
			for _, r := range rulesOf(strings.Join(names[:depth], "/")) {
				if r.matches(names[depth:end], end < len(names)) {
					verdict = !r.isNegated
				}
			}
		}
		if verdict {
			return true
		}
	}
	return false
}
