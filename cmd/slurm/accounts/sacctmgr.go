// Package accounts implements the accounting commands sacctmgr, sreport and sshare. They fetch
// tables or usage totals from the controller, filter them on the client and print them with the
// column code in table.go. The controller validates and applies the changes that sacctmgr
// requests.
package accounts

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/control"
	"muster/internal/stdio"
	"muster/slurm"
	"muster/slurm/opt"
)

// SacctmgrFlags returns the options of sacctmgr(1), apart from those in TableFlags.
func SacctmgrFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "associations", Short: 's', Help: "show the associations of accounts and users, like WithAssoc"},
		{Name: "immediate", Short: 'i', Help: "commit changes without asking for confirmation"},
		{Name: "quiet", Short: 'Q', Help: "do not print warnings; changes are still listed, as in Slurm"},
		{Name: "oneliner", Short: 'o', Note: "ignored, as in Slurm"},
		{Name: "readonly", Short: 'r', Help: "reject commands that make changes"},
		{Name: "verbose", Short: 'v', Note: cli.NoteNoVerbose},
		{Name: "json", Arg: opt.OptionalArg, ArgName: "PARSER", Help: cli.HelpJSON},
		{Name: "yaml", Arg: opt.OptionalArg, ArgName: "PARSER", Help: cli.HelpYAML},
	}
}

// sacctmgrHelp returns all options and subcommands of sacctmgr.
func sacctmgrHelp() cli.Help {
	commands := []cli.HelpEntry{
		{Term: "add ENTITY NAME [FIELD=VALUE...]", Description: "add an account, user, coordinator, QOS or resource (also: create)"},
		{Term: "add cluster NAME [FIELD=VALUE...]", Description: "set the default limits of this cluster, which always exists"},
		{Term: "archive dump", Description: "do nothing: the controllers archive and purge records automatically"},
		{Term: "clear stats", Description: "reset the statistics of show stats and sdiag"},
		{Term: "delete ENTITY CONDITION...", Description: "delete accounts, users, coordinators, QOS or resources (also: remove)"},
		{Term: "dump CLUSTER [file=FILE]", Description: "write all accounts, users and QOS to FILE (default CLUSTER.cfg)"},
		{Term: "help", Description: "print this help"},
		{Term: "load FILE [clean] [cluster=NAME]", Description: "load accounts, users and QOS from a file written by dump"},
		{Term: "load FILE clean=KINDS [force]", Description: "also reset what the file omits of account, qos, resource and user"},
		{Term: "modify ENTITY CONDITION... set FIELD=VALUE...", Description: "change accounts, users, QOS, resources, the cluster or finished jobs (also: update)"},
		{Term: "ping", Description: "show whether each controller is up"},
		{Term: "rollup", Description: "do nothing: reports are always up to date"},
		{Term: "show ENTITY [CONDITION...] [format=FIELDS]", Description: "list one of: account, association, cluster, configuration, event, " +
			"problem, qos, reservation, resource, runawayjobs, stats, transaction, tres, user, wckey (also: list)"},
		{Term: "version", Description: "print the version"},
	}
	for _, c := range unsupportedCommands() {
		commands = append(commands, cli.HelpEntry{Term: c.name, Description: "not supported: " + c.reason})
	}
	return cli.Help{
		Usage:    "[OPTIONS...] [COMMAND [ARGUMENTS...]]",
		Summary:  "Show or change accounts, users, associations and QOS. Without a command, read commands from standard input.",
		Flags:    slices.Concat(SacctmgrFlags(), TableFlags('n', 0)),
		Sections: []cli.HelpSection{{Title: "Commands", Entries: commands}},
	}
}

// unsupportedCommand is a subcommand of Slurm's sacctmgr that Muster rejects.
type unsupportedCommand struct{ name, reason string }

func unsupportedCommands() []unsupportedCommand {
	return []unsupportedCommand{
		{"reconfigure", "change the configuration with muster conf apply"},
		{"shutdown", "accounting is part of the controllers; stop each of them with systemctl"},
	}
}

// unsupportedReason returns why the subcommand that verb abbreviates is rejected, or "" if verb
// does not name an unsupported subcommand.
func unsupportedReason(verb string) string {
	for _, c := range unsupportedCommands() {
		if len(verb) >= 3 && strings.HasPrefix(c.name, verb) {
			return c.reason
		}
	}
	return ""
}

// Sacctmgr implements sacctmgr(1), which shows and changes accounts, users, associations and QOS.
func Sacctmgr(in *cli.Invocation) int {
	o, rest, code := parseTableOptions(in, sacctmgrHelp())
	if code != 0 || o.stop {
		return code
	}
	if len(rest) == 0 {
		return runSacctmgrInteractive(in, o)
	}
	return runSacctmgrCommand(in, rest, o)
}

// runSacctmgrInteractive runs sacctmgr's interactive mode.
func runSacctmgrInteractive(in *cli.Invocation, o *tableOptions) int {
	return in.RunInteractive(func(words []string) int {
		switch w := strings.ToLower(words[0]); w {
		case "associations", "readonly", "quiet":
			o.flags[w] = ""
			return 0
		case "verbose":
			delete(o.flags, "quiet")
			return 0
		}
		local := *o // options such as format= apply to one command only
		local.flags = maps.Clone(o.flags)
		return runSacctmgrCommand(in, words, &local)
	})
}

// runSacctmgrCommand runs one subcommand and returns the exit code.
func runSacctmgrCommand(in *cli.Invocation, rest []string, o *tableOptions) int {
	verb := strings.ToLower(rest[0])
	is := func(name string, minLen int) bool { return len(verb) >= minLen && strings.HasPrefix(name, verb) }
	switch {
	case is("show", 2), is("list", 2):
		return runShow(in, rest[1:], o)
	case is("add", 2), is("create", 2):
		return runChange(in, "add", rest[1:], o)
	case is("modify", 1), is("update", 1):
		return runChange(in, "modify", rest[1:], o)
	case is("delete", 2), is("remove", 3):
		return runChange(in, "delete", rest[1:], o)
	case is("dump", 2):
		return runDump(in, rest[1:])
	case is("load", 2):
		return runLoad(in, rest[1:], o)
	case is("ping", 4):
		return control.PingAccounting(in, o.has("json"), o.has("yaml"))
	case is("clear", 3):
		return runClear(in, rest[1:], o)
	case is("version", 4):
		cli.PrintVersion(in)
		return 0
	case is("archive", 3):
		return runArchive(in, rest[1:])
	case is("help", 2):
		return cli.PrintHelp(in, sacctmgrHelp())
	case is("rollup", 2):
		return 0 // reports are always up to date
	}
	if reason := unsupportedReason(verb); reason != "" {
		in.Errorf("%s is not supported: %s", verb, reason)
		return 1
	}
	fmt.Fprintf(in.Stderr, "invalid keyword: %s\n", rest[0])
	return 1
}

// runClear implements "sacctmgr clear stats".
func runClear(in *cli.Invocation, list []string, o *tableOptions) int {
	if len(list) == 0 || list[0] == "" || !strings.HasPrefix("stats", strings.ToLower(list[0])) {
		fmt.Fprintln(in.Stderr, "No valid entity in clear command\nInput line must include \"Stats\"")
		return 1
	}
	if o.has("readonly") {
		fmt.Fprintln(in.Stderr, "Can't run this command in readonly mode.")
		return 1
	}
	c, err := in.Connect()
	if err == nil {
		defer c.Close()
		err = api.MethodResetStats.Invoke(c, nil, &api.ChangeReply{})
	}
	if err != nil {
		return in.ReportRPCError(in.Name, err)
	}
	return 0
}

// parseEntity returns the entity that word abbreviates, without its plural "s" (so "tres" becomes
// "tre"), or "" if there is none.
func parseEntity(word string) string {
	word = strings.ToLower(word)
	for _, e := range []struct {
		spelling string
		minLen   int
		entity   string
	}{
		{"accounts", 1, "account"}, {"acct", 4, "account"}, {"associations", 2, "association"}, {"clusters", 2, "cluster"},
		{"configuration", 2, "configuration"}, {"coordinators", 2, "coordinator"}, {"events", 1, "event"}, {"federations", 1, "federation"},
		{"instances", 1, "instance"}, {"jobs", 1, "job"}, {"problems", 1, "problem"}, {"qoss", 1, "qos"}, {"resources", 4, "resource"},
		{"reservations", 4, "reservation"}, {"resv", 4, "reservation"}, {"runawayjobs", 2, "runawayjob"}, {"orphanjobs", 1, "runawayjob"},
		{"lostjobs", 1, "runawayjob"}, {"stats", 1, "stat"}, {"transactions", 1, "transaction"}, {"txn", 1, "transaction"},
		{"tres", 2, "tre"}, {"users", 1, "user"}, {"wckeys", 1, "wckey"},
	} {
		if len(word) >= e.minLen && strings.HasPrefix(e.spelling, word) {
			return e.entity
		}
	}
	return ""
}

// changeableEntities returns the list of valid entities for Slurm's error message about verb.
func changeableEntities(verb string) string {
	if verb == "modify" {
		return `"Account", "Cluster", "Federation", "Job", "QOS", "Resource" or "User"`
	}
	return `"Account", "Cluster", "Coordinator", "Federation", "QOS", "Resource", or "User"`
}

// parseArguments parses the arguments after an entity into bare words and the FIELD=VALUE pairs of
// the "where" and "set" clauses. Bare words are names or keywords such as withassoc.
func parseArguments(list []string) (names []string, where, set []api.Pair) {
	into := &where
	for _, w := range list {
		switch strings.ToLower(w) {
		case "where":
			into = &where
			continue
		case "set":
			into = &set
			continue
		}
		key, value, ok := strings.Cut(w, "=")
		if !ok {
			names = append(names, strings.Trim(w, `"'`))
			continue
		}
		p := api.Pair{Name: strings.ToLower(key), Value: strings.Trim(value, `"'`)}
		if n := len(key); n > 0 && (key[n-1] == '+' || key[n-1] == '-') {
			p.Name = p.Name[:n-1]
			p.Op = key[n-1:]
		}
		*into = append(*into, p)
	}
	return names, where, set
}

// runChange implements the add, modify and delete subcommands. Without -i it asks for
// confirmation.
func runChange(in *cli.Invocation, verb string, list []string, o *tableOptions) int {
	if o.has("readonly") {
		fmt.Fprintln(in.Stderr, "Can't run this command in readonly mode.")
		return 1
	}
	req := &api.AccountingChange{Verb: verb}
	if len(list) > 0 {
		req.Entity = parseEntity(list[0])
	}
	switch {
	case req.Entity == "wckey", req.Entity == "job" && verb != "modify": // wckeys are changed through their users
		req.Entity = ""
	case req.Entity == "configuration": // "co" abbreviates both
		req.Entity = "coordinator"
	}
	switch {
	case req.Entity == "", verb == "modify" && req.Entity == "coordinator":
		fmt.Fprintf(in.Stderr, "No valid entity in %s command\nInput line must include %s\n", verb, changeableEntities(verb))
		return 1
	case verb == "delete" && req.Entity == "cluster":
		in.Errorf("delete cluster is not supported: accounting covers only this cluster; delete its accounts instead")
		return 1
	case !slices.Contains([]string{"account", "cluster", "user", "qos", "coordinator", "job", "resource"}, req.Entity):
		in.Errorf("%s %s is not supported: only accounts, coordinators, users, QOS and resources can be changed", verb, list[0])
		return 1
	}
	var where []api.Pair
	req.Names, where, req.Set = parseArguments(list[1:])
	if verb == "add" {
		req.Set = append(where, req.Set...)
	} else {
		req.Where = where
	}
	if req.Entity == "job" {
		if err := resolveJobConditions(in, req); err != nil {
			fmt.Fprintln(in.Stderr, err)
			return 1
		}
	}
	return commitChange(in, req, o)
}

// resolveJobConditions prepares the conditions of "modify job": it checks and removes the cluster
// condition, and converts start and end times from this host's time zone to Unix seconds.
func resolveJobConditions(in *cli.Invocation, req *api.AccountingChange) error {
	var where []api.Pair
	for _, p := range req.Where {
		if len(p.Name) > 1 && strings.HasPrefix("clusters", p.Name) {
			if p.Value != "" && in.VerifyClusters(p.Value) != 0 {
				return fmt.Errorf(" This cluster '%s' doesn't exist.", p.Value)
			}
			continue
		}
		if p.Name != "" && (strings.HasPrefix("endtime", p.Name) || strings.HasPrefix("starttime", p.Name)) {
			at, err := in.ParseTime(p.Value, in.Now(), slurm.Past)
			if err != nil {
				return err
			}
			p.Value = strconv.FormatInt(at.Unix(), 10)
		}
		where = append(where, p)
	}
	req.Where = where
	return nil
}

// commitChange sends a change and returns the exit code. Without -i it first does a dry run,
// prints the result and asks for confirmation.
func commitChange(in *cli.Invocation, req *api.AccountingChange, o *tableOptions) int {
	c, err := in.Connect()
	if err != nil {
		return in.ReportRPCError(in.Name, err)
	}
	defer c.Close()
	req.Commit = o.has("immediate")
	code, settled := sendChange(in, c, req, o, true)
	if code != 0 || req.Commit || settled {
		return code
	}
	fmt.Fprint(in.Stdout, "Would you like to commit changes? (You have 30 seconds to decide)\n(N/y): ")
	in.Stdout.Flush()
	answer, _ := bufio.NewReader(in.Stdin).ReadString('\n')
	if !stdio.IsTerminal(os.Stdin) { // no terminal echoed the user's newline
		fmt.Fprintln(in.Stdout)
	}
	answer = strings.TrimSpace(answer)
	if answer != "y" && answer != "Y" {
		fmt.Fprintln(in.Stdout, " Changes Discarded")
		return 0
	}
	req.Commit = true
	code, _ = sendChange(in, c, req, o, false)
	return code
}

// sendChange sends a change and, if show is set, prints the controller's description of it.
// settled reports that there is nothing left to commit.
func sendChange(in *cli.Invocation, c *api.Client, req *api.AccountingChange, o *tableOptions, show bool) (code int, settled bool) {
	var reply api.AccountingChangeReply
	err := api.MethodAccountingChange.Invoke(c, req, &reply)
	var refused *api.Error
	if errors.As(err, &refused) && refused.Kind != api.ErrUnavailable {
		fmt.Fprint(in.Stdout, refused.Output)
		if refused.Text != "" {
			fmt.Fprintln(in.Stderr, refused.Text)
		}
		return 1, false
	}
	if err != nil {
		return in.ReportRPCError(in.Name, err), false
	}
	if show { // even with --quiet, as in Slurm
		fmt.Fprint(in.Stdout, reply.Text)
	}
	if show && reply.Warning != "" && !o.has("quiet") {
		for warning := range strings.SplitSeq(reply.Warning, "\n") {
			fmt.Fprintf(in.Stderr, "%s: warning: %s\n", in.Name, warning)
		}
	}
	if reply.NothingChanged {
		return 1, false
	}
	return 0, reply.UpToDate
}
