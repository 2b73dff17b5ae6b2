package opt

import (
	"fmt"
	"strings"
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
}

// UsageError is a syntax error in a command line or directive. The text matches glibc's, because
// programs parse it.
type UsageError struct {
	Text        string
	UnknownLong bool // the error is a long option that matches no flag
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
	for i := 0; i < len(args); i++ {
		a := args[i]
		switch {
		case a == "--":
			return given, append(rest, args[i+1:]...), nil
		case len(a) < 2 || a[0] != '-':
			if inOrder {
				return given, args[i:], nil
			}
			rest = append(rest, a)
		case a[1] == '-':
			g, used, err := parseLongOption(args[i:], flags)
			if err != nil {
				return nil, nil, err
			}
			given = append(given, g)
			i += used - 1
		default:
			more, used, err := parseShortOptions(args[i:], flags)
			if err != nil {
				return nil, nil, err
			}
			given = append(given, more...)
			i += used - 1
		}
	}
	return given, rest, nil
}

// parseLongOption parses --name[=value] at args[0]. It also returns the number of arguments
// consumed.
func parseLongOption(args []string, flags []Flag) (ParsedFlag, int, error) {
	name, value, hasValue := strings.Cut(args[0][2:], "=")
	f, err := findLong(args[0], name, flags)
	if err != nil {
		return ParsedFlag{}, 0, err
	}
	switch {
	case f.Arg == NoArg && hasValue && !f.IgnoreValue:
		return ParsedFlag{}, 0, &UsageError{Text: fmt.Sprintf("option '--%s' doesn't allow an argument", f.Name)}
	case f.Arg == RequiredArg && !hasValue:
		if len(args) < 2 {
			return ParsedFlag{}, 0, &UsageError{Text: fmt.Sprintf("option '--%s' requires an argument", f.Name)}
		}
		return ParsedFlag{f, args[1], true}, 2, nil
	}
	return ParsedFlag{f, value, hasValue}, 1, nil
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
		return nil, &UsageError{Text: fmt.Sprintf("unrecognized option '%s'", word), UnknownLong: true}
	case len(matches) == 1:
		return matches[0], nil
	}
	var names []string
	for _, f := range matches {
		names = append(names, " '--"+f.Name+"'")
	}
	return nil, &UsageError{Text: fmt.Sprintf("option '%s' is ambiguous; possibilities:%s", word, strings.Join(names, ""))}
}

// isSynonym reports whether f and other are two long names of one option. As in glibc, a prefix of
// both is not ambiguous.
func (f *Flag) isSynonym(other *Flag) bool {
	return f.Short != 0 && f.Short == other.Short && f.Arg == other.Arg
}

// parseShortOptions parses a bundle such as -abc at args[0]. The last option may take a value.
func parseShortOptions(args []string, flags []Flag) (given []ParsedFlag, used int, err error) {
	word := args[0]
	for i := 1; i < len(word); i++ {
		f := findShort(word[i], flags)
		if f == nil {
			return nil, 0, &UsageError{Text: fmt.Sprintf("invalid option -- '%c'", word[i])}
		}
		switch rest := word[i+1:]; {
		case f.Arg == NoArg:
			given = append(given, ParsedFlag{Flag: f})
		case rest != "":
			return append(given, ParsedFlag{f, rest, true}), 1, nil
		case f.Arg == OptionalArg:
			return append(given, ParsedFlag{Flag: f}), 1, nil
		case len(args) < 2:
			return nil, 0, &UsageError{Text: fmt.Sprintf("option requires an argument -- '%c'", word[i])}
		default:
			return append(given, ParsedFlag{f, args[1], true}), 2, nil
		}
	}
	return given, 1, nil
}

func findShort(c byte, flags []Flag) *Flag {
	for i := range flags {
		if flags[i].Short == c {
			return &flags[i]
		}
	}
	return nil
}
