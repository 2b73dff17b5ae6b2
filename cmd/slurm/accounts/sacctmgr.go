// Package accounts is what is about accounts: sacctmgr, sreport and sshare.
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
	"muster/api/slurm"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/control"
)

// SacctmgrFlags is the grammar of sacctmgr(1).
func SacctmgrFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "associations", Short: 's'}, {Name: "immediate", Short: 'i'}, {Name: "quiet", Short: 'Q'}, {Name: "oneliner", Short: 'o', Note: "without effect, as in Slurm"}, {Name: "readonly", Short: 'r'},
		{Name: "verbose", Short: 'v', Note: cli.Wordy}, {Name: "json", Arg: opt.OptionalArg}, {Name: "yaml", Arg: opt.OptionalArg},
	}
}

// managerAbsent says what there is instead of a command; "" if that is none of sacctmgr(1).
func managerAbsent(verb string) string {
	for name, why := range map[string]string{
		"clear":       "statistics begin anew with each start of a controller",
		"reconfigure": "muster conf apply changes the configuration",
		"shutdown":    "accounting is a part of the controllers, each of which systemctl stops",
	} {
		if len(verb) >= 3 && strings.HasPrefix(name, verb) {
			return why
		}
	}
	return ""
}

// Sacctmgr shows and changes accounts: sacctmgr(1).
func Sacctmgr(in *cli.Invocation) int {
	o, rest, code := tableFlags(in, SacctmgrFlags(), 'n', 0)
	if code != 0 || o.stop {
		return code
	}
	if len(rest) == 0 {
		return managerDialogue(in, o)
	}
	return managerCommand(in, rest, o)
}

// managerDialogue is sacctmgr without a command.
func managerDialogue(in *cli.Invocation, o *tableOptions) int {
	return in.Dialogue(func(words []string) int {
		switch w := strings.ToLower(words[0]); w {
		case "associations", "readonly", "quiet":
			o.flags[w] = ""
			return 0
		case "verbose":
			delete(o.flags, "quiet")
			return 0
		}
		own := *o // a command may name columns and more for itself
		own.flags = maps.Clone(o.flags)
		return managerCommand(in, words, &own)
	})
}

// managerCommand runs one command.
func managerCommand(in *cli.Invocation, rest []string, o *tableOptions) int {
	verb := strings.ToLower(rest[0])
	is := func(name string, least int) bool { return len(verb) >= least && strings.HasPrefix(name, verb) }
	switch {
	case is("show", 2), is("list", 2):
		return managerShow(in, rest[1:], o)
	case is("add", 2), is("create", 2):
		return managerChange(in, "add", rest[1:], o)
	case is("modify", 1), is("update", 1):
		return managerChange(in, "modify", rest[1:], o)
	case is("delete", 2), is("remove", 3):
		return managerChange(in, "delete", rest[1:], o)
	case is("dump", 2):
		return managerDump(in, rest[1:])
	case is("load", 2):
		return managerLoad(in, rest[1:], o)
	case is("ping", 4):
		return control.Ping(in, &control.ScontrolOptions{}, "slurmdbd")
	case is("version", 4):
		cli.PrintVersion(in)
		return 0
	case is("archive", 3):
		return managerArchive(in, rest[1:])
	case is("help", 2):
		cli.PrintFlags(in, "sacctmgr [OPTIONS...] [COMMAND]", slices.Concat(SacctmgrFlags(), TableOptionFlags('n', 0)))
		return 0
	case is("rollup", 2):
		return 0 // reports are never behind
	}
	if why := managerAbsent(verb); why != "" {
		in.Errorf("%s is not done by this version: %s", verb, why)
		return 1
	}
	fmt.Fprintf(in.Stderr, "invalid keyword: %s\n", rest[0])
	return 1
}

// managerEntity is the one that a word means, by its beginning.
func managerEntity(word string) string {
	word = strings.ToLower(word)
	if word == "txn" {
		return "transaction"
	}
	for _, e := range []struct {
		name  string
		least int
	}{
		{"accounts", 2}, {"associations", 2}, {"clusters", 2}, {"configuration", 2}, {"coordinators", 2}, {"events", 1}, {"federations", 1}, {"instances", 1}, {"problems", 1}, {"qos", 1},
		{"resources", 4}, {"reservations", 4}, {"runawayjobs", 2}, {"stats", 2}, {"transactions", 2}, {"tres", 4}, {"users", 1}, {"wckeys", 1},
	} {
		if len(word) >= e.least && strings.HasPrefix(e.name, word) {
			return strings.TrimSuffix(e.name, "s")
		}
		if word == "qos" {
			return word
		}
	}
	return ""
}

// managerEntities lists what a change can be about, in the words of Slurm's refusals.
func managerEntities(verb string) string {
	if verb == "modify" {
		return `"Account", "Cluster", "Federation", "Job", "QOS", "Resource" or "User"`
	}
	return `"Account", "Cluster", "Coordinator", "Federation", "QOS", "Resource", or "User"`
}

// managerPairs reads the words after an entity: names, and pairs before and after
// where and set. Words without = are names, or switches such as withassoc.
func managerPairs(list []string) (names []string, where, set []api.Pair) {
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

// managerChange is sacctmgr add, modify and delete. Without -i it asks first.
func managerChange(in *cli.Invocation, verb string, list []string, o *tableOptions) int {
	if o.has("readonly") {
		fmt.Fprintln(in.Stderr, "Can't run this command in readonly mode.")
		return 1
	}
	req := &api.BookChange{Verb: verb}
	if len(list) > 0 {
		req.Entity = managerEntity(list[0])
	}
	if req.Entity == "wckey" {
		req.Entity = "" // they are given to users
	}
	switch {
	case verb == "modify" && len(list) > 0 && strings.EqualFold(list[0], "job"):
		req.Entity = "job"
	case req.Entity == "", verb == "modify" && req.Entity == "coordinator":
		fmt.Fprintf(in.Stderr, "No valid entity in %s command\nInput line must include %s\n", verb, managerEntities(verb))
		return 1
	case !slices.Contains([]string{"account", "user", "qos", "coordinator", "job"}, req.Entity) && verb+req.Entity != "modifycluster":
		what := "it keeps accounts, coordinators, users and QOS"
		if req.Entity == "resource" {
			what = "licences, also those of a server elsewhere, are [[license]] of the cluster file"
		}
		in.Errorf("%s %s: not done by this version: %s", verb, list[0], what)
		return 1
	}
	var where []api.Pair
	req.Names, where, req.Set = managerPairs(list[1:])
	if verb == "add" {
		req.Set = append(where, req.Set...)
	} else {
		req.Where = where
	}
	if req.Entity == "job" {
		if err := momentsOf(in, req); err != nil {
			fmt.Fprintln(in.Stderr, err)
			return 1
		}
	}
	return commitChange(in, req, o)
}

// momentsOf makes seconds of the times between which jobs are meant: they are this host's.
func momentsOf(in *cli.Invocation, req *api.BookChange) error {
	var where []api.Pair
	for _, p := range req.Where {
		if len(p.Name) > 1 && strings.HasPrefix("clusters", p.Name) {
			if p.Value != "" && in.OwnCluster(p.Value) != 0 {
				return fmt.Errorf(" This cluster '%s' doesn't exist.", p.Value)
			}
			continue
		}
		if p.Name != "" && (strings.HasPrefix("endtime", p.Name) || strings.HasPrefix("starttime", p.Name)) {
			at, err := slurm.ParseTime(p.Value, in.Now(), slurm.Past)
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

// commitChange sends a change. Without -i the caller is asked when he has seen what
// would be done.
func commitChange(in *cli.Invocation, req *api.BookChange, o *tableOptions) int {
	c, err := in.Connect()
	if err != nil {
		return in.LoadFailed(in.Name, err)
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
	if !cli.IsTerminal(os.Stdin) { // the answer was not shown with a line's end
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

// sendChange sends a change once; settled tells that there is nothing to be done.
func sendChange(in *cli.Invocation, c *api.Client, req *api.BookChange, o *tableOptions, show bool) (code int, settled bool) {
	var reply api.BookReply
	_, err := c.Ask(api.MethodBookChange, req, &reply)
	var refused *api.Error
	if errors.As(err, &refused) && refused.Kind != api.ErrUnavailable {
		fmt.Fprint(in.Stdout, refused.Output)
		if refused.Text != "" {
			fmt.Fprintln(in.Stderr, refused.Text)
		}
		return 1, false
	}
	if err != nil {
		return in.LoadFailed(in.Name, err), false
	}
	if show { // with --quiet too, as Slurm does
		fmt.Fprint(in.Stdout, reply.Text)
	}
	if reply.Nothing {
		return 1, false
	}
	return 0, reply.Settled
}
