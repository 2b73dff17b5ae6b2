package accounts

import (
	"fmt"
	"os/user"
	"slices"
	"strings"

	"muster/api"
	"muster/api/slurm/dataparser"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
)

// SshareFlags returns the options of sshare(1), apart from those in TableFlags.
func SshareFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "accounts", Short: 'A', Arg: opt.RequiredArg, ArgName: "LIST", Help: "show only these accounts"},
		{Name: "all", Short: 'a', Help: "show all users, not only yourself"},
		{Name: "clusters", Short: 'M', Arg: opt.RequiredArg, ArgName: "LIST", Help: cli.HelpClusters},
		{Name: "long", Short: 'l', Help: "also show normalized usage, level fair share and TRES minutes"},
		{Name: "partition", Short: 'm', Help: "also show the partition of each association"},
		{Name: "users", Short: 'u', Arg: opt.RequiredArg, ArgName: "LIST", Help: "show these users instead of yourself"},
		{Name: "Users", Short: 'U', Help: "show only users, without the account rows"},
		{Name: "verbose", Short: 'v', Help: "print the selected users and accounts to standard error"},
		{Name: "noheader", Short: 'n', Help: cli.HelpNoHeader},
		{Name: "json", Arg: opt.OptionalArg, ArgName: "PARSER", Help: cli.HelpJSON},
		{Name: "yaml", Arg: opt.OptionalArg, ArgName: "PARSER", Help: cli.HelpYAML},
		{Name: "helpformat", Short: 'e', Help: "list the fields for --format"},
	}
}

// shareColumns returns the columns that Slurm's sshare(1) has.
func shareColumns() []column {
	return []column{
		{"Account", -20, "account", ""}, {"User", 10, "user", ""}, {"Partition", 12, "partition", ""}, {"RawShares", 10, "rawshares", ""}, {"NormShares", 11, "normshares", ""},
		{"RawUsage", 11, "rawusage", ""}, {"NormUsage", 11, "normusage", ""}, {"EffectvUsage", 13, "effectvusage", ""}, {"FairShare", 10, "fairshare", ""}, {"LevelFS", 10, "levelfs", ""},
		{"GrpTRESMins", 30, "grptresmins", ""}, {"TRESRunMins", 30, "tresrunmins", ""}, {"Cluster", 10, "cluster", ""}, {"GrpTRESRaw", 30, "grptresraw", ""}, {"ID", 6, "id", ""},
	}
}

// quotaColumns returns the columns for team guarantees, which are Muster's own.
func quotaColumns() []column {
	return []column{
		{"GuaranteedTRES", 20, "guaranteedtres", ""}, {"UsedTRES", 20, "usedtres", ""},
		{"BorrowedTRES", 20, "borrowedtres", ""}, {"LentTRES", 20, "lenttres", ""},
	}
}

// defaultQuotaColumns returns the quota columns to append to the default ones, as wide as their
// values. There are none without guarantees, or if the options ask for output that scripts parse.
func defaultQuotaColumns(t *api.Table, o *tableOptions) []column {
	forScripts := o.parsable || o.parsable2 || o.noHeader
	hasGuarantees := slices.ContainsFunc(columnValues(t, "guaranteedtres"), func(value string) bool { return value != "" })
	if forScripts || !hasGuarantees {
		return nil
	}
	columns := quotaColumns()
	for i := range columns {
		c := &columns[i]
		c.width = len(c.name)
		for _, value := range columnValues(t, c.field) {
			c.width = max(c.width, len(value))
		}
	}
	return columns
}

// Sshare implements sshare(1), which shows fair shares and the usage they are computed from.
func Sshare(in *cli.Invocation) int {
	// Extra arguments are ignored, as in Slurm.
	o, _, code := parseTableOptions(in, cli.Help{
		Usage: "[OPTIONS...]",
		Summary: "Show the shares, usage and fair-share factors of accounts and users.\n" +
			"Team guarantees are in the fields GuaranteedTRES, UsedTRES, BorrowedTRES and LentTRES.",
		Flags: slices.Concat(SshareFlags(), TableFlags('h', 'o')),
	})
	if code != 0 || o.stop {
		return code
	}
	if o.has("helpformat") {
		printShareFields(in)
		return 0
	}
	t, ok, code := in.FetchTable("share")
	if !ok {
		return code
	}
	columns := shareColumns()
	selected := slices.DeleteFunc(slices.Clone(columns), func(h column) bool {
		switch h.field {
		case "partition":
			return !o.has("partition")
		case "normusage", "grptresmins", "tresrunmins":
			return !o.has("long")
		case "levelfs": // empty with the classic fair-share algorithm
			at := cli.ColumnIndex(t, h.field)
			return !o.has("long") || !slices.ContainsFunc(t.Rows, func(r api.TableRow) bool { return r.Values[at] != "" })
		}
		return h.field == "cluster" || h.field == "grptresraw" || h.field == "id"
	})
	if o.format != "" {
		var err error
		if selected, err = parseFormat(slices.Concat(columns, quotaColumns()), o.format); err != nil {
			text := strings.TrimSpace(err.Error())
			if name, ok := strings.CutPrefix(text, "Unknown field '"); ok {
				text = "Invalid field requested: \"" + strings.TrimSuffix(name, "'") + "\""
			}
			in.Errorf("%s", text)
			return 1
		}
	}
	addIDColumns(t)
	filterShares(in, t, o)
	if o.isStructured() {
		return in.PrintDocument(o.has("yaml"), clusterName(t), nil, func(w *dataparser.Writer) { dataparser.WriteShares(w, t) })
	}
	if o.format == "" {
		selected = append(selected, defaultQuotaColumns(t, o)...)
	}
	indentAccounts(t)
	printTable(in, selected, t, o)
	return 0
}

// printShareFields prints the column names for --helpformat, four per line.
func printShareFields(in *cli.Invocation) {
	var names []string
	for _, h := range shareColumns() {
		names = append(names, h.name)
	}
	slices.Sort(names)
	for row := range slices.Chunk(names, 4) {
		for i, name := range row {
			fmt.Fprintf(in.Stdout, "%*s%-17s", min(i, 1), "", name)
		}
		fmt.Fprintln(in.Stdout)
	}
}

// filterShares applies the row filters. Without -a or -u it keeps the accounts and the caller's
// own associations.
func filterShares(in *cli.Invocation, t *api.Table, o *tableOptions) {
	users := cli.SplitList(o.flags["users"])
	if len(users) == 0 && !o.has("all") {
		if u, err := user.LookupId(fmt.Sprint(in.UID)); err == nil {
			users = []string{u.Username}
		}
	}
	at := cli.ColumnIndex(t, "user")
	accounts := cli.SplitList(o.flags["accounts"])
	if o.has("verbose") {
		printSelection(in, "Users", users)
		printSelection(in, "Accounts", accounts)
	}
	t.Rows = slices.DeleteFunc(t.Rows, func(r api.TableRow) bool {
		name := r.Values[at]
		if name == "" {
			return o.has("Users")
		}
		return len(users) > 0 && !slices.Contains(users, name)
	})
	cli.FilterRows(t, "account", accounts)
}

// printSelection prints the selected users or accounts for --verbose. No names means all.
func printSelection(in *cli.Invocation, kind string, names []string) {
	if len(names) == 0 {
		names = []string{"all"}
	}
	fmt.Fprintf(in.Stderr, "%s requested:\n\t: %s\n", kind, strings.Join(names, "\n\t: "))
}
