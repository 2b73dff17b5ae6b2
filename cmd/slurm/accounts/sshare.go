package accounts

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm"
	"muster/slurm/dataparser"
	"muster/slurm/opt"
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
		{"BorrowedTRES", 20, "borrowedtres", ""}, {"LentTRES", 20, "lenttres", ""}, {"BlockedTRES", 20, "blockedtres", ""},
	}
}

// defaultQuotaColumns returns the quota columns to append to the default ones, as wide as their
// values. There are none without guarantees, or if the options ask for output that scripts parse.
func defaultQuotaColumns(list *api.AccountingList, o *tableOptions) []column {
	forScripts := o.parsable || o.parsable2 || o.noHeader
	hasGuarantees := slices.ContainsFunc(list.Shares, func(s api.ShareRecord) bool { return len(s.Quotas) > 0 })
	if forScripts || !hasGuarantees {
		return nil
	}
	columns := quotaColumns()
	for i := range columns {
		c := &columns[i]
		c.width = len(c.name)
		for k := range list.Shares {
			c.width = max(c.width, len(shareText(list, &list.Shares[k], c.field)))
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
			"Team guarantees are in the fields GuaranteedTRES, UsedTRES, BorrowedTRES, LentTRES and BlockedTRES.",
		Flags: slices.Concat(SshareFlags(), TableFlags('h', 'o')),
	})
	if code != 0 || o.stop {
		return code
	}
	if o.has("helpformat") {
		printShareFields(in)
		return 0
	}
	list, code := in.FetchAccounting(api.AccountingListQuery{Kinds: api.ListShares | api.ListTRES})
	if code != 0 {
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
			return !o.has("long") || !slices.ContainsFunc(list.Shares, func(s api.ShareRecord) bool { return s.LevelFS != api.NoRatio })
		}
		return h.field == "cluster" || h.field == "grptresraw" || h.field == "id"
	})
	if o.format != "" {
		var err error
		if selected, err = parseFormat(slices.Concat(columns, quotaColumns()), o.format); err != nil {
			if name, ok := errors.AsType[unknownFieldError](err); ok {
				err = fmt.Errorf("Invalid field requested: \"%s\"", string(name))
			}
			in.Errorf("%v", err)
			return 1
		}
	}
	list.Shares = filterShares(in, list.Shares, o)
	if o.isStructured() {
		return in.PrintDocument(o.has("yaml"), list.Cluster, nil, func(w *dataparser.Writer) { dataparser.WriteShares(w, list) })
	}
	if o.format == "" {
		selected = append(selected, defaultQuotaColumns(list, o)...)
	}
	printShares(in, selected, list, o)
	return 0
}

// printShares prints the shares with their accounts indented by depth.
func printShares(in *cli.Invocation, columns []column, list *api.AccountingList, o *tableOptions) {
	if !o.noHeader {
		printHeader(in, columns, o)
	}
	top := uint32(math.MaxUint32)
	for i := range list.Shares {
		top = min(top, list.Shares[i].Depth)
	}
	for i := range list.Shares {
		s := &list.Shares[i]
		values := make([]string, len(columns))
		for k, c := range columns {
			values[k] = shareText(list, s, c.field)
			width := max(c.width, -c.width)
			if r, isRatio := shareRatio(s, c.field); isRatio && len(values[k]) > width && !o.parsable && !o.parsable2 {
				values[k] = formatScientific(r.Float(), width)
			}
			if c.field == "account" {
				values[k] = strings.Repeat(" ", int(s.Depth-top)) + values[k]
			}
		}
		printRow(in, columns, values, o)
	}
}

// shareRatio returns the value of a field, if it is a ratio.
func shareRatio(s *api.ShareRecord, field string) (api.Ratio, bool) {
	switch field {
	case "normshares":
		return s.NormShares, true
	case "normusage":
		return s.NormUsage, true
	case "effectvusage":
		return s.EffectiveUsage, true
	case "fairshare":
		return s.FairShare, true
	case "levelfs":
		return s.LevelFS, true
	}
	return api.NoRatio, false
}

// isShareFigure reports whether a field is one of the numbers of sshare, which are never truncated.
func isShareFigure(field string) bool {
	_, isRatio := shareRatio(&api.ShareRecord{}, field)
	return isRatio || field == "rawusage" || field == "rawshares"
}

// shareText returns the text of a field of sshare.
func shareText(list *api.AccountingList, s *api.ShareRecord, field string) string {
	minutes := func(seconds accounting.TRESList) string {
		items := make([]string, len(list.TRES))
		for i, name := range list.TRES {
			n, _ := seconds.Get(name)
			items[i] = name + "=" + strconv.FormatUint(n/60, 10)
		}
		return strings.Join(items, ",")
	}
	balance := func(amount func(*api.QuotaRecord) uint64) string {
		var l accounting.TRESList
		for i := range s.Quotas {
			l = l.With(s.Quotas[i].TRES, amount(&s.Quotas[i]))
		}
		return slurm.FormatTRESList(l)
	}
	switch field {
	case "cluster":
		return list.Cluster
	case "account":
		return s.Account
	case "user":
		return s.User
	case "partition":
		return s.Partition
	case "id":
		return fmt.Sprint(slurm.AssociationID(s.Account, s.User, s.Partition))
	case "rawshares":
		if s.Depth == 0 {
			return ""
		}
		return slurm.FormatShares(s.Shares)
	case "rawusage":
		return strconv.FormatUint(s.RawUsage, 10)
	case "grptresmins":
		return slurm.FormatTRESList(s.GrpTRESMins)
	case "tresrunmins":
		return minutes(s.RunSeconds)
	case "grptresraw":
		return minutes(s.UsedSeconds)
	case "guaranteedtres":
		return balance(func(q *api.QuotaRecord) uint64 { return q.Guaranteed })
	case "usedtres":
		return balance(func(q *api.QuotaRecord) uint64 { return q.Used })
	case "borrowedtres":
		return balance(func(q *api.QuotaRecord) uint64 { return q.Borrowed })
	case "blockedtres":
		return balance(func(q *api.QuotaRecord) uint64 { return q.Blocked })
	case "lenttres":
		return balance(func(q *api.QuotaRecord) uint64 { return q.Lent })
	}
	switch r, _ := shareRatio(s, field); {
	case r == api.NoRatio:
		return ""
	case math.IsInf(r.Float(), 1):
		return "inf"
	default:
		return strconv.FormatFloat(r.Float(), 'f', 6, 64)
	}
}

// formatScientific formats a number that is too long for its column in scientific notation with as
// many digits as fit, as Slurm does.
func formatScientific(x float64, width int) string {
	digits := width
	if n := len(fmt.Sprintf("%.*e", width, x)); n > width {
		digits = max(0, width-(n-width))
	}
	return fmt.Sprintf("%.*e", digits, x)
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
func filterShares(in *cli.Invocation, shares []api.ShareRecord, o *tableOptions) []api.ShareRecord {
	users := cli.SplitList(o.flags["users"])
	if len(users) == 0 && !o.has("all") {
		users = []string{fmt.Sprint(in.UID)}
		if me, err := cli.LookupUser("", in.UID); err == nil {
			users[0] = me.Name
		}
	}
	accounts := cli.SplitList(o.flags["accounts"])
	if o.has("verbose") {
		printSelection(in, "Users", users)
		printSelection(in, "Accounts", accounts)
	}
	return slices.DeleteFunc(shares, func(s api.ShareRecord) bool {
		switch {
		case !cli.Selects(accounts, s.Account):
			return true
		case s.User == "":
			return o.has("Users")
		}
		return len(users) > 0 && !slices.Contains(users, s.User)
	})
}

// printSelection prints the selected users or accounts for --verbose. No names means all.
func printSelection(in *cli.Invocation, kind string, names []string) {
	if len(names) == 0 {
		names = []string{"all"}
	}
	fmt.Fprintf(in.Stderr, "%s requested:\n\t: %s\n", kind, strings.Join(names, "\n\t: "))
}
