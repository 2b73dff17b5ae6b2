package opt

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"muster/internal/english"
	"muster/internal/textfile"
)

// Arg specifies whether an option takes a value.
type Arg uint8

// Kinds of option argument, as in getopt_long(3).
const (
	NoArg       Arg = iota
	RequiredArg     // --name=value or --name value, -x value or -xvalue
	OptionalArg     // --name or --name=value, -x or -xvalue
)

// Flag describes one command-line option: its syntax, its help, and how it compares with Slurm's.
type Flag struct {
	Name  string // long name without dashes; "" if there is only a letter
	Short byte   // 0 if there is only a long name
	Arg   Arg

	Unsupported string // why the option is rejected and what to use instead; "" if it is supported
	Note        string // how a supported option differs from Slurm's; "" if it does not
	IgnoreValue bool   // with NoArg, accept and ignore a value

	// Extension marks an option that Slurm does not have. It cannot be abbreviated, so it never
	// makes an abbreviation of a Slurm option ambiguous.
	Extension bool

	ArgName string // placeholder for the value in --help, such as "FILE"
	Help    string // description for --help; may be empty if Unsupported or Note describes the option
}

// ParsedFlag is one occurrence of an option, with its value.
type ParsedFlag struct {
	Flag     *Flag
	Value    string
	HasValue bool
	Line     int // of the script; 0 if the option is not from an #SBATCH line
}

// UsageError is a syntax error in a command line or directive. The text matches glibc's, because
// programs parse it.
type UsageError struct {
	Text        string
	Hint        string // the cause, where Text hides it
	UnknownLong bool   // the error is a long option that matches no flag
}

// Error returns the message without the command name.
func (e *UsageError) Error() string { return e.Text }

// Getopt parses args like getopt_long(3). Short options may be bundled or have their value
// attached, and long options may be abbreviated to any unambiguous prefix. It returns the options
// in order and the remaining arguments.
//
// If inOrder is true, parsing stops at the first non-option argument. Otherwise options and other
// arguments may be mixed, which is glibc's default.
func Getopt(args []string, flags []Flag, inOrder bool) (given []ParsedFlag, rest []string, err error) {
	for len(args) > 0 {
		if args[0] == "--" {
			return given, append(rest, args[1:]...), nil
		}
		more, used, err := nextOptions(args, flags)
		switch {
		case err != nil:
			return nil, nil, err
		case used > 0:
			given = append(given, more...)
		case inOrder:
			return given, args, nil
		default:
			rest, used = append(rest, args[0]), 1
		}
		args = args[used:]
	}
	return given, rest, nil
}

// nextOptions parses the option or the bundle at args[0]. It also returns the number of arguments consumed, which
// is 0 if that is no option.
func nextOptions(args []string, flags []Flag) (given []ParsedFlag, used int, err error) {
	word := plainOption(args[0], flags)
	switch {
	case len(word) < 2 || word[0] != '-' || word == "--":
		return nil, 0, nil
	case word[1] == '-':
		given = make([]ParsedFlag, 1)
		given[0], used, err = parseLongOption(word, args[1:], flags)
	default:
		given, used, err = parseShortOptions(word, args[1:], flags)
	}
	if usage, ok := err.(*UsageError); ok && usage.Hint == "" && textfile.Suspect(word) != "" {
		usage.Hint = "the option has " + textfile.Suspect(word)
	}
	return given, used, err
}

// plainOption returns an argument with hyphens in place of the dashes that word processors put into an option's
// name. One dash may stand for two hyphens. An argument that does not become an option that way is unchanged.
func plainOption(word string, flags []Flag) string {
	name, _, _ := strings.Cut(word, "=")
	if !strings.ContainsFunc(name, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return word
	}
	plain := strings.TrimSpace(textfile.Plain(name))
	bare := strings.TrimLeft(plain, "-")
	first, size := utf8.DecodeRuneInString(word)
	switch dashes := len(plain) - len(bare); {
	case dashes == 0 || bare == "":
		return word
	case len(bare) > 1 && (dashes > 1 || first != '-') && slices.ContainsFunc(flags, func(f Flag) bool { return strings.HasPrefix(f.Name, bare) }):
		return "--" + bare + word[len(name):]
	case dashes == 1 && textfile.ASCII(first) == '-' && findShort(bare[0], flags) != nil:
		return "-" + word[size:]
	}
	return word
}

// parseLongOption parses --name[=value] in word, which the arguments in next follow. It also returns the number of arguments
// consumed.
func parseLongOption(word string, next []string, flags []Flag) (ParsedFlag, int, error) {
	name, value, hasValue := strings.Cut(word[2:], "=")
	f, err := findLong(word, name, flags)
	if err != nil {
		return ParsedFlag{}, 0, err
	}
	switch {
	case f.Arg == NoArg && hasValue && !f.IgnoreValue:
		return ParsedFlag{}, 0, &UsageError{Text: fmt.Sprintf("option '--%s' doesn't allow an argument", f.Name)}
	case f.Arg == RequiredArg && !hasValue:
		if len(next) == 0 {
			return ParsedFlag{}, 0, &UsageError{Text: fmt.Sprintf("option '--%s' requires an argument", f.Name)}
		}
		return ParsedFlag{Flag: f, Value: next[0], HasValue: true}, 2, nil
	}
	return ParsedFlag{Flag: f, Value: value, HasValue: hasValue}, 1, nil
}

// findLong returns the flag with the given name, or the only flag of which name is a prefix. word
// is the full argument, for error messages.
func findLong(word, name string, flags []Flag) (*Flag, error) {
	var matches []*Flag
	for i := range flags {
		f := &flags[i]
		if f.Name == "" || !strings.HasPrefix(f.Name, name) {
			continue
		}
		if f.Name == name {
			return f, nil
		}
		if !f.Extension && (len(matches) == 0 || !f.isSynonym(matches[0])) {
			matches = append(matches, f)
		}
	}
	switch {
	case len(matches) == 0:
		return nil, &UsageError{Text: fmt.Sprintf("unrecognized option '%s'", word), Hint: suggestLong(name, flags), UnknownLong: true}
	case len(matches) == 1:
		return matches[0], nil
	}
	var names []string
	for _, f := range matches {
		names = append(names, " '--"+f.Name+"'")
	}
	return nil, &UsageError{Text: fmt.Sprintf("option '%s' is ambiguous; possibilities:%s", word, strings.Join(names, ""))}
}

// suggestLong returns a hint if name is a long option but for its case, its underscores or one letter.
func suggestLong(name string, flags []Flag) string {
	folded := strings.ReplaceAll(strings.ToLower(english.Clip(name, 64)), "_", "-")
	for distance := range 2 {
		for _, f := range flags {
			if len(f.Name) > 3*distance && f.Unsupported == "" && english.EditDistance(folded, f.Name) == distance {
				return "did you mean --" + f.Name + "?"
			}
		}
	}
	return ""
}

// isSynonym reports whether f and other are two long names of one option. As in glibc, a prefix of
// both is not ambiguous.
func (f *Flag) isSynonym(other *Flag) bool {
	return f.Short != 0 && f.Short == other.Short && f.Arg == other.Arg
}

// parseShortOptions is like parseLongOption for a bundle such as -abc. The last option may take a value.
func parseShortOptions(word string, next []string, flags []Flag) (given []ParsedFlag, used int, err error) {
	for i := 1; i < len(word); i++ {
		f := findShort(word[i], flags)
		if f == nil {
			letter, _ := utf8.DecodeRuneInString(word[i:])
			return nil, 0, &UsageError{Text: fmt.Sprintf("invalid option -- '%c'", letter), Hint: secondDashHint(word, flags)}
		}
		switch rest := word[i+1:]; {
		case f.Arg == NoArg:
			given = append(given, ParsedFlag{Flag: f})
		case rest != "" && secondDashHint(word, flags) != "":
			return nil, 0, &UsageError{Text: fmt.Sprintf("option '%s' would mean -%c with the value '%s'", word, f.Short, rest), Hint: secondDashHint(word, flags)}
		case rest != "":
			if len(rest) > 1 && !strings.EqualFold(f.Name, "format") { // only a format can begin with an equals sign
				rest = strings.TrimPrefix(rest, "=")
			}
			return append(given, ParsedFlag{Flag: f, Value: rest, HasValue: true}), 1, nil
		case f.Arg == OptionalArg:
			return append(given, ParsedFlag{Flag: f}), 1, nil
		case len(next) == 0:
			return nil, 0, &UsageError{Text: fmt.Sprintf("option requires an argument -- '%c'", word[i])}
		default:
			return append(given, ParsedFlag{Flag: f, Value: next[0], HasValue: true}), 2, nil
		}
	}
	return given, 1, nil
}

// secondDashHint returns a hint if a word with one dash spells a long option, or abbreviates one before a value.
func secondDashHint(word string, flags []Flag) string {
	name, _, hasValue := strings.Cut(word[1:], "=")
	if len(name) < 3 || name == "help" { // -help prints the help as it is
		return ""
	}
	at := slices.IndexFunc(flags, func(f Flag) bool { return f.Name == name })
	if at < 0 && hasValue {
		at = slices.IndexFunc(flags, func(f Flag) bool { return strings.HasPrefix(f.Name, name) })
	}
	if at < 0 {
		return ""
	}
	return "a long option needs two dashes: --" + flags[at].Name
}

func findShort(c byte, flags []Flag) *Flag {
	for i := range flags {
		if flags[i].Short == c {
			return &flags[i]
		}
	}
	return nil
}
