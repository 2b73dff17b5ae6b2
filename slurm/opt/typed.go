package opt

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"muster/internal/english"
	"muster/internal/textfile"
)

// This file turns an option's value, as a person has typed or pasted it, into the value that they meant.

// holdsText reports whether the value is a name or a path of the user's choice, in which any character may be meant.
func (f *Flag) holdsText() bool {
	return slices.Contains([]string{"FILE", "DIR", "DIRS", "PATH", "BUNDLE", "IMAGE", "PROGRAM", "SIGN", "TEXT", "COMMAND"}, f.ArgName) ||
		slices.Contains([]string{"job-name", "export", "container-mounts", "stage-in", "stage-in-cached", "stage-out"}, f.Name)
}

// cleanValue removes what pasting has added to a value, and expands the paths in it.
func (o *Options) cleanValue(f *Flag, value string, from Source) (string, error) {
	isVerbatim := f.ArgName == "TEXT" || f.ArgName == "COMMAND"
	if isVerbatim || from == FromEnvironment && o.in.InJob {
		return value, nil
	}
	value = strings.TrimSuffix(value, "\r") // of a file from Windows that the shell has read
	if plain := textfile.Plain(value); plain != value {
		if at := strings.Index(plain, " -"); from == FromCommandLine && at >= 0 && !strings.Contains(value, " ") && looksLikeOption(plain[at+1:], true) {
			return "", &Error{Text: "Invalid --" + f.Name + " specification", Code: 255,
				Hint: fmt.Sprintf("the shell does not separate options at %s; type a plain space instead", textfile.Suspect(value[strings.IndexFunc(value, unicode.IsSpace):]))}
		}
		value = trimQuotes(textfile.Trim(value))
		if !f.holdsText() {
			value = textfile.Plain(value)
		}
	}
	if !strings.ContainsAny(value, "~$`") {
		return value, nil
	}
	return o.expandPaths(f.Name, value, from)
}

// trimQuotes removes a pair of typographic quotes, which a shell takes for text.
func trimQuotes(value string) string {
	first, firstSize := utf8.DecodeRuneInString(value)
	last, lastSize := utf8.DecodeLastRuneInString(value[firstSize:])
	if quote := textfile.ASCII(first); quote != first && (quote == '"' || quote == '\'') && textfile.ASCII(last) == quote {
		return value[firstSize : len(value)-lastSize]
	}
	return value
}

// expandPaths applies expandPath to each path in the value of the named option.
func (o *Options) expandPaths(option, value string, from Source) (_ string, err error) {
	p := pathValue{o: o, option: option, isDirective: from == FromDirective}
	switch option {
	case "output", "error", "input":
		p.isPattern = true
		return p.expand(value)
	case "chdir", "container", "container-image", "container-save", "nodefile", "export-file", "prolog", "epilog", "task-prolog", "task-epilog", "bcast":
		return p.expand(value)
	case "stage-in", "stage-in-cached", "stage-out", "container-mounts":
		items := strings.Split(value, ",")
		for i, item := range items {
			var name string
			if option == "stage-out" {
				at := strings.IndexByte(item, ':') + 1
				name, item, p.isPattern = item[:at], item[at:], at > 0
			}
			if item, err = p.expand(item); err != nil {
				return "", err
			}
			items[i] = name + item
		}
		return strings.Join(items, ","), nil
	}
	return value, nil
}

// pathValue describes a path in an option.
type pathValue struct {
	o           *Options
	option      string
	isPattern   bool // a % starts a filename pattern
	isDirective bool // no shell has seen it
}

// expand replaces a leading ~ or $HOME and, in a directive, the other variables. Slurm takes them literally, and
// creates directories with such names.
func (p pathValue) expand(path string) (string, error) {
	first, rest, hasSlash := strings.Cut(path, "/")
	var out strings.Builder
	switch {
	case first == "~" || first == "$HOME" || first == "${HOME}":
		home, ok := p.lookUp("HOME")
		if !ok {
			return "", p.errorf("%s has no meaning here, because HOME is not set; give an absolute path", first)
		}
		out.WriteString(home)
		path = path[len(first):]
	case strings.HasPrefix(first, "~") && (hasSlash || p.option == "chdir"):
		return "", p.errorf("%s is not expanded; give an absolute path, or ./%s/%s for a directory of that name", first, first, rest)
	}
	for p.isDirective {
		before, reference, after := cutVariable(path)
		if reference == "" {
			break
		}
		isFileName := p.isPattern && p.option != "stage-out" && !strings.Contains(after, "/")
		value, ok := p.lookUp(strings.Trim(reference, "${}"))
		switch {
		case isFileName: // scripts that ran on Slurm expect the literal name
			p.o.warnOnce(fmt.Sprintf("warning: %s is not expanded in the file name of --%s; use a pattern such as %%j, %%x or %%u", reference, p.option))
			return out.String() + path, nil
		case !ok:
			return "", p.errorf("%s has no value when the job is submitted; write the directory's name, or a pattern such as %%j in --output", reference)
		}
		out.WriteString(before + value)
		path = after
	}
	return out.String() + path, nil
}

// lookUp returns the value of a variable in the submitter's environment. Those of a job do not count, because their author means the new job.
func (p pathValue) lookUp(name string) (string, bool) {
	if p.o.in.Getenv == nil || strings.HasPrefix(name, "SLURM_") {
		return "", false
	}
	value, _ := p.o.in.Getenv(name)
	if p.isPattern {
		value = strings.ReplaceAll(value, "%", "%%")
	}
	return value, value != "" && len(value) < maxPathLength
}

func (p pathValue) errorf(format string, args ...any) error {
	return &Error{Text: "Invalid --" + p.option + " specification", Hint: fmt.Sprintf(format, args...), Code: 255}
}

// cutVariable cuts text around the first part that a shell would replace: $NAME, ${...} or the output of a command.
// reference is "" if there is none.
func cutVariable(text string) (before, reference, after string) {
	for at := range len(text) {
		rest := text[at+1:]
		switch {
		case text[at] == '`':
			_, after, _ = strings.Cut(rest, "`")
		case text[at] != '$':
			continue
		case strings.HasPrefix(rest, "{"):
			_, after, _ = strings.Cut(rest, "}")
		case strings.HasPrefix(rest, "("):
			_, after, _ = strings.Cut(rest, ")")
		default:
			after = strings.TrimLeftFunc(rest, func(r rune) bool { return r == '_' || r < utf8.RuneSelf && unicode.In(r, unicode.L, unicode.N) })
		}
		if after != rest {
			return text[:at], text[at : len(text)-len(after)], after
		}
	}
	return text, "", ""
}

// explainValue adds the value and the accepted forms to an error that has only Slurm's text.
func explainValue(err error, f *Flag, value string) error {
	if e, ok := errors.AsType[*Error](err); ok && e.Hint == "" && (e.hidesValue || textfile.Suspect(value) != "") {
		e.Hint = fmt.Sprintf("%q%s is not valid for --%s=%s (%s)", english.Clip(value, 80), remarkOn(value), f.Name, f.ArgName, f.Help)
	}
	return err
}

// remarkOn returns a clause that names a character of text which a reader would overlook, or "" if there is none.
func remarkOn(text string) string {
	if suspect := textfile.Suspect(text); suspect != "" {
		return ", which has " + suspect + ","
	}
	return ""
}
