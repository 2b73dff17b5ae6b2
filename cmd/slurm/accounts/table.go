package accounts

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
)

// head is one column of a listing around accounts.
type head struct {
	name  string // as it is printed above
	width int    // negative: set left
	field string // of the table that the controller sends; "" if this cluster keeps none
	also  string // other names by which a format may choose it, separated by blanks
}

// is tells whether a format's word means the column.
func (h *head) is(word string) bool {
	word = strings.ToLower(word)
	return word == h.field || strings.EqualFold(strings.ReplaceAll(h.name, " ", ""), word) || slices.Contains(strings.Fields(h.also), word)
}

// widest is the widest that a column may be made.
const widest = 1 << 16

// chooseHeads takes the columns that a format names, in its order, with the widths
// that it may give (name%20, name%-20). The error is Slurm's.
func chooseHeads(heads []head, format string) ([]head, error) {
	var out []head
	for _, word := range cli.Words(format) {
		name, width, sized := strings.Cut(word, "%")
		at := slices.IndexFunc(heads, func(h head) bool { return h.is(name) })
		if at < 0 && len(name) >= 4 {
			at = slices.IndexFunc(heads, func(h head) bool {
				return strings.HasPrefix(strings.ToLower(strings.ReplaceAll(h.name, " ", "")), strings.ToLower(name))
			})
		}
		if at < 0 {
			return nil, fmt.Errorf("Unknown field '%s'", name)
		}
		h := heads[at]
		if sized {
			if n, err := strconv.Atoi(width); err == nil && n != 0 { // else its usual width
				h.width = max(-widest, min(n, widest))
			}
		}
		out = append(out, h)
	}
	return out, nil
}

// tableOptions are the options that all commands around accounts have.
type tableOptions struct {
	noHeader, after, between bool
	format                   string
	stop                     bool // help or version was printed
	flags                    map[string]string
}

// has tells whether a switch was given.
func (o *tableOptions) has(name string) bool {
	_, ok := o.flags[name]
	return ok
}

// printTable prints rows under their heads.
func printTable(in *cli.Invocation, heads []head, t *api.Table, o *tableOptions) {
	at := make([]int, len(heads))
	for i, h := range heads {
		at[i] = slices.Index(t.Fields, h.field)
	}
	if !o.noHeader {
		printHeads(in, heads, o)
	}
	for _, r := range t.Rows {
		values := make([]string, len(heads))
		for i := range heads {
			if at[i] >= 0 && at[i] < len(r.Values) {
				values[i] = r.Values[at[i]]
			}
		}
		printRow(in, heads, values, o)
	}
}

func printHeads(in *cli.Invocation, heads []head, o *tableOptions) {
	names := make([]string, len(heads))
	var line, rule strings.Builder
	for i, h := range heads {
		names[i] = h.name
		w := max(h.width, -h.width)
		fmt.Fprintf(&line, "%*.*s ", h.width, w, h.name)
		rule.WriteString(strings.Repeat("-", w) + " ")
	}
	switch {
	case o.after:
		fmt.Fprintln(in.Stdout, strings.Join(names, "|")+"|")
	case o.between:
		fmt.Fprintln(in.Stdout, strings.Join(names, "|"))
	default:
		fmt.Fprintf(in.Stdout, "%s\n%s\n", line.String(), rule.String())
	}
}

// printRow prints one record; what is too long for its column ends in a plus sign.
func printRow(in *cli.Invocation, heads []head, values []string, o *tableOptions) {
	switch {
	case o.after:
		fmt.Fprintln(in.Stdout, strings.Join(values, "|")+"|")
		return
	case o.between:
		fmt.Fprintln(in.Stdout, strings.Join(values, "|"))
		return
	}
	for i, h := range heads {
		w := max(h.width, -h.width)
		v := values[i]
		switch {
		case len(v) <= w, h.field == "rawusage" || h.field == "rawshares":
		case slices.Contains([]string{"normshares", "normusage", "effectvusage", "fairshare", "levelfs"}, h.field):
			v = exponent(v, w)
		default:
			v = v[:w-1] + "+"
		}
		fmt.Fprintf(in.Stdout, "%*s ", h.width, v)
	}
	fmt.Fprintln(in.Stdout)
}

// exponent writes a number that is too long for its column as Slurm does: with an
// exponent, and as many digits as make it fit.
func exponent(v string, width int) string {
	x, err := strconv.ParseFloat(v, 64)
	if err != nil {
		return v
	}
	digits := width
	if n := len(fmt.Sprintf("%.*e", width, x)); n > width {
		digits = max(0, width-(n-width))
	}
	return fmt.Sprintf("%.*e", digits, x)
}

// TableOptionFlags are the options that all commands around accounts have. The letters are those
// of noheader and format; the latter is 0 where a command has format= among its words.
func TableOptionFlags(noHeader, format byte) []opt.Flag {
	help := opt.Flag{Name: "help"}
	if noHeader != 'h' {
		help.Short = 'h'
	}
	return []opt.Flag{
		help, {Name: "usage"}, {Name: "version", Short: 'V'}, {Name: "parsable", Short: 'p'}, {Name: "parsable2", Short: 'P'},
		{Name: "noheader", Short: noHeader}, {Name: "format", Short: format, Arg: opt.RequiredArg},
	}
}

// tableFlags reads the options that all commands around accounts have; what else
// is given must be among flags.
func tableFlags(in *cli.Invocation, flags []opt.Flag, noHeader, format byte) (o *tableOptions, rest []string, code int) {
	flags = append(flags, TableOptionFlags(noHeader, format)...)
	given, rest, ok, code := in.Options(flags, 1)
	if !ok {
		return &tableOptions{stop: true}, nil, code
	}
	o = &tableOptions{flags: map[string]string{}}
	for i := range given {
		switch g := &given[i]; g.Flag.Name {
		case "help", "usage":
			cli.PrintFlags(in, in.Name+" [OPTIONS...]", flags)
			o.stop = true
		case "version":
			cli.PrintVersion(in)
			o.stop = true
		case "parsable":
			o.after = true
		case "parsable2":
			o.between = true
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
	return o, rest, in.OwnCluster(cmp.Or(o.flags["clusters"], o.flags["cluster"]))
}
