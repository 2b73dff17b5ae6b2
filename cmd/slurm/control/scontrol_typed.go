package control

import (
	"slices"
	"strings"
	"unicode"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/textfile"
)

// splitPairs parses the fields of a command as they were typed or pasted. The shell does not separate them at a
// no-break space, but does at the spaces around an equals sign.
func splitPairs(args []string) []api.Pair {
	var words []string
	for _, arg := range args {
		parts := strings.FieldsFunc(arg, unicode.IsSpace)
		isField := func(word string) bool { return strings.IndexByte(word, '=') > 0 }
		if len(parts) < 2 || strings.ContainsAny(arg, " \t\n") || !slices.ContainsFunc(parts[1:], isField) {
			parts = []string{arg}
		}
		words = append(words, parts...)
	}
	var pairs []api.Pair
	for len(words) > 0 {
		used := 1
		if len(words) > 2 && words[1] == "=" && !strings.Contains(words[0], "=") {
			used = 3
		}
		p := splitPair(strings.Join(words[:used], ""))
		p.Name = textfile.Trim(p.Name)
		pairs, words = append(pairs, p), words[used:]
	}
	return pairs
}

// cleanValue returns the value that was meant for the field with the given full name.
func cleanValue(in *cli.Invocation, name, value string) string {
	switch name {
	case "StdIn", "StdOut", "StdErr", "WorkDir":
		first, _, _ := strings.Cut(value, "/")
		if home, _ := in.Getenv("HOME"); home != "" && (first == "~" || first == "$HOME") {
			if name != "WorkDir" {
				home = strings.ReplaceAll(home, "%", "%%")
			}
			return home + value[len(first):]
		}
		return value
	case "Name", "JobName", "Comment", "AdminComment", "SystemComment", "Extra", "Reason":
		return value
	}
	return strings.TrimSuffix(textfile.Plain(strings.TrimFunc(value, func(r rune) bool { return r > unicode.MaxASCII && textfile.IsBlank(r) })), "\r")
}
