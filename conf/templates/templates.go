// Package templates holds the built-in batch scripts that muster open and the submit form offer.
package templates

import (
	_ "embed" // for the scripts
	"slices"
	"strings"

	"muster/conf/settings"
)

var (
	//go:embed jupyter.sh
	jupyter string
	//go:embed editor.sh
	editor string
	//go:embed tensorboard.sh
	tensorboard string
)

// All returns the built-in templates, followed by those of the site. A site's template replaces one of the same name.
func All(site []settings.Template) []settings.Template {
	all := []settings.Template{{Name: "jupyter", Script: jupyter}, {Name: "editor", Script: editor}, {Name: "tensorboard", Script: tensorboard}}
	for _, t := range site {
		if i := slices.IndexFunc(all, func(other settings.Template) bool { return other.Name == t.Name }); i >= 0 {
			all[i] = t
		} else {
			all = append(all, t)
		}
	}
	return all
}

// Description returns the comment on the second line of a script, or "".
func Description(script string) string {
	_, rest, _ := strings.Cut(script, "\n")
	line, _, _ := strings.Cut(rest, "\n")
	if text, isComment := strings.CutPrefix(line, "# "); isComment {
		return text
	}
	return ""
}
