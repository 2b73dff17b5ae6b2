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

// SshareFlags is the grammar of sshare(1).
func SshareFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "accounts", Short: 'A', Arg: opt.RequiredArg}, {Name: "all", Short: 'a'}, {Name: "clusters", Short: 'M', Arg: opt.RequiredArg},
		{Name: "long", Short: 'l'}, {Name: "partition", Short: 'm'},
		{Name: "users", Short: 'u', Arg: opt.RequiredArg}, {Name: "Users", Short: 'U'}, {Name: "verbose", Short: 'v', Note: cli.Wordy}, {Name: "noheader", Short: 'n'},
		{Name: "json", Arg: opt.OptionalArg}, {Name: "yaml", Arg: opt.OptionalArg}, {Name: "helpformat", Short: 'e'},
	}
}

// shareHeads are the columns of sshare(1).
func shareHeads() []head {
	return []head{
		{"Account", -20, "account", ""}, {"User", 10, "user", ""}, {"Partition", 12, "partition", ""}, {"RawShares", 10, "rawshares", ""}, {"NormShares", 11, "normshares", ""},
		{"RawUsage", 11, "rawusage", ""}, {"NormUsage", 11, "normusage", ""}, {"EffectvUsage", 13, "effectvusage", ""}, {"FairShare", 10, "fairshare", ""}, {"LevelFS", 10, "levelfs", ""},
		{"GrpTRESMins", 30, "grptresmins", ""}, {"TRESRunMins", 30, "tresrunmins", ""}, {"Cluster", 10, "cluster", ""}, {"GrpTRESRaw", 30, "grptresraw", ""}, {"ID", 6, "id", ""},
	}
}

// Sshare shows fair shares and what they follow from: sshare(1).
func Sshare(in *cli.Invocation) int {
	o, _, code := tableFlags(in, SshareFlags(), 'h', 'o') // words behind the options mean nothing, as in Slurm
	if code != 0 || o.stop {
		return code
	}
	if o.has("helpformat") {
		listShareHeads(in)
		return 0
	}
	t, ok, code := in.FetchTable("share")
	if !ok {
		return code
	}
	heads := shareHeads()
	chosen := slices.DeleteFunc(slices.Clone(heads), func(h head) bool {
		switch h.field {
		case "partition":
			return !o.has("partition")
		case "normusage", "grptresmins", "tresrunmins":
			return !o.has("long")
		case "levelfs": // no row has one with the classic rule
			at := cli.Column(t, h.field)
			return !o.has("long") || !slices.ContainsFunc(t.Rows, func(r api.TableRow) bool { return r.Values[at] != "" })
		}
		return h.field == "cluster" || h.field == "grptresraw" || h.field == "id"
	})
	if o.format != "" {
		var err error
		if chosen, err = chooseHeads(heads, o.format); err != nil {
			text := strings.TrimSpace(err.Error())
			if name, ok := strings.CutPrefix(text, "Unknown field '"); ok {
				text = "Invalid field requested: \"" + strings.TrimSuffix(name, "'") + "\""
			}
			in.Errorf("%s", text)
			return 1
		}
	}
	addNumbers(t)
	chooseShares(in, t, o)
	if o.structured() {
		return in.Document(o.has("yaml"), clusterOf(t), nil, func(w *dataparser.Writer) { dataparser.Shares(w, t) })
	}
	indent(t)
	printTable(in, chosen, t, o)
	return 0
}

// listShareHeads names the columns of sshare, four in a line.
func listShareHeads(in *cli.Invocation) {
	var names []string
	for _, h := range shareHeads() {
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

// chooseShares keeps what is asked for: without -a or -u the accounts and the
// caller's own associations.
func chooseShares(in *cli.Invocation, t *api.Table, o *tableOptions) {
	users := cli.Words(o.flags["users"])
	if len(users) == 0 && !o.has("all") {
		if u, err := user.LookupId(fmt.Sprint(in.UID)); err == nil {
			users = []string{u.Username}
		}
	}
	at := cli.Column(t, "user")
	accounts := cli.Words(o.flags["accounts"])
	t.Rows = slices.DeleteFunc(t.Rows, func(r api.TableRow) bool {
		name := r.Values[at]
		return name != "" && len(users) > 0 && !slices.Contains(users, name) || name == "" && o.has("Users")
	})
	cli.KeepRows(t, "account", accounts)
}
