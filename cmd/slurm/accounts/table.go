package accounts

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/cmd/slurm/cli"
	"muster/slurm/opt"
)

// column is one output column of sacctmgr, sreport or sshare.
type column struct {
	name    string // header text
	width   int    // negative means left-aligned
	field   string // argument for a row; "" if Muster has no such data
	aliases string // space-separated alternative names for a format
}

// matches reports whether a name in a format selects the column.
func (c *column) matches(word string) bool {
	word = strings.ToLower(word)
	return word == c.field || strings.EqualFold(strings.ReplaceAll(c.name, " ", ""), word) || slices.Contains(strings.Fields(c.aliases), word)
}

// maxColumnWidth is the largest width that a format can request.
const maxColumnWidth = 1 << 16

// unknownFieldError is a name in a format that selects no column.
type unknownFieldError string

// Error returns Slurm's message.
func (e unknownFieldError) Error() string { return fmt.Sprintf("Unknown field '%s'", string(e)) }

// parseFormat returns the columns that format selects, in its order and with its widths (name%20,
// name%-20). An unknown name yields an unknownFieldError.
func parseFormat(columns []column, format string) ([]column, error) {
	var out []column
	for _, word := range cli.SplitList(format) {
		name, width, hasWidth := strings.Cut(word, "%")
		at := slices.IndexFunc(columns, func(h column) bool { return h.matches(name) })
		if at < 0 && len(name) >= 4 {
			at = slices.IndexFunc(columns, func(h column) bool {
				return strings.HasPrefix(strings.ToLower(strings.ReplaceAll(h.name, " ", "")), strings.ToLower(name))
			})
		}
		if at < 0 {
			return nil, unknownFieldError(name)
		}
		h := columns[at]
		if hasWidth {
			if n, err := strconv.Atoi(width); err == nil && n != 0 { // otherwise keep the default width
				h.width = max(-maxColumnWidth, min(n, maxColumnWidth))
			}
		}
		out = append(out, h)
	}
	return out, nil
}

// tableOptions is the parsed command line of sacctmgr, sreport or sshare.
type tableOptions struct {
	noHeader, parsable, parsable2 bool
	format                        string
	stop                          bool              // the command must exit, for example after --help
	flags                         map[string]string // values of the command-specific options, by name
}

// has reports whether the named option was given.
func (o *tableOptions) has(name string) bool {
	_, ok := o.flags[name]
	return ok
}

// row returns the text of a record's field, or "" if the record has no such field.
type row func(field string) string

// printTable prints the given columns of rows, with a header unless --noheader was given.
func printTable(in *cli.Invocation, columns []column, rows []row, o *tableOptions) {
	if !o.noHeader {
		printHeader(in, columns, o)
	}
	for _, r := range rows {
		values := make([]string, len(columns))
		for i := range columns {
			values[i] = r(columns[i].field)
		}
		printRow(in, columns, values, o)
	}
}

func printHeader(in *cli.Invocation, columns []column, o *tableOptions) {
	names := make([]string, len(columns))
	var line, rule strings.Builder
	for i, h := range columns {
		names[i] = h.name
		w := max(h.width, -h.width)
		fmt.Fprintf(&line, "%*.*s ", h.width, w, h.name)
		rule.WriteString(strings.Repeat("-", w) + " ")
	}
	switch {
	case o.parsable:
		fmt.Fprintln(in.Stdout, strings.Join(names, "|")+"|")
	case o.parsable2:
		fmt.Fprintln(in.Stdout, strings.Join(names, "|"))
	default:
		fmt.Fprintf(in.Stdout, "%s\n%s\n", line.String(), rule.String())
	}
}

// printRow prints one row. A text that is too long for its column is truncated and ends in "+".
func printRow(in *cli.Invocation, columns []column, values []string, o *tableOptions) {
	switch {
	case o.parsable:
		fmt.Fprintln(in.Stdout, strings.Join(values, "|")+"|")
		return
	case o.parsable2:
		fmt.Fprintln(in.Stdout, strings.Join(values, "|"))
		return
	}
	for i, h := range columns {
		w := max(h.width, -h.width)
		v := values[i]
		if len(v) > w && !isShareFigure(h.field) {
			v = v[:w-1] + "+"
		}
		fmt.Fprintf(in.Stdout, "%*s ", h.width, v)
	}
	fmt.Fprintln(in.Stdout)
}

// TableFlags returns the options that sacctmgr, sreport and sshare share. noHeader and format are
// the short options for --noheader and --format; format is 0 for a command that takes format= as
// an argument.
func TableFlags(noHeader, format byte) []opt.Flag {
	help := opt.Flag{Name: "help", Help: cli.HelpHelp}
	if noHeader != 'h' {
		help.Short = 'h'
	}
	return []opt.Flag{
		help,
		{Name: "usage", Help: cli.HelpUsage},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
		{Name: "parsable", Short: 'p', Help: cli.HelpParsable},
		{Name: "parsable2", Short: 'P', Help: cli.HelpParsable2},
		{Name: "noheader", Short: noHeader, Help: cli.HelpNoHeader},
		{Name: "format", Short: format, Arg: opt.RequiredArg, ArgName: "FIELDS", Help: "comma-separated fields to show, each as NAME[%WIDTH]"},
	}
}

// parseTableOptions parses the command line against help.Flags, which must include TableFlags, and
// handles --help and --version. The command must exit with code if that is nonzero or o.stop is
// set.
func parseTableOptions(in *cli.Invocation, help cli.Help) (o *tableOptions, rest []string, code int) {
	given, rest, ok, code := in.ParseOptions(help.Flags, 1)
	if !ok {
		return &tableOptions{stop: true}, nil, code
	}
	o = &tableOptions{flags: map[string]string{}}
	for i := range given {
		switch g := &given[i]; g.Flag.Name {
		case "help", "usage":
			cli.PrintHelpOrUsage(in, g.Flag.Name, help)
			o.stop = true
		case "version":
			cli.PrintVersion(in)
			o.stop = true
		case "parsable":
			o.parsable = true
		case "parsable2":
			o.parsable2 = true
		case "noheader":
			o.noHeader = true
		case "format":
			o.format = g.Value
		default:
			o.flags[g.Flag.Name] = g.Value
		}
	}
	if o.stop {
		return o, rest, 0
	}
	return o, rest, in.VerifyClusters(cmp.Or(o.flags["clusters"], o.flags["cluster"]))
}
