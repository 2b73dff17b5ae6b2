// Package control looks into the cluster and changes it: scontrol, scancel, strigger and sdiag.
package control

import (
	"fmt"
	"slices"
	"strings"

	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
)

// ScontrolFlags is the grammar of scontrol(1).
func ScontrolFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "all", Short: 'a'}, {Name: "cluster", Short: 'M', Arg: opt.RequiredArg}, {Name: "clusters", Short: 'M', Arg: opt.RequiredArg},
		{Name: "details", Short: 'd'}, {Name: "federation", Note: cli.OneCluster}, {Name: "future", Short: 'F'}, {Name: "help", Short: 'h'}, {Name: "hide", Note: "what is done without --all"},
		{Name: "json", Arg: opt.OptionalArg}, {Name: "local", Note: cli.OneCluster}, {Name: "oneliner", Short: 'o'}, {Name: "quiet", Short: 'Q'}, {Name: "sibling", Note: cli.OneCluster},
		{Name: "uid", Short: 'u', Arg: opt.RequiredArg, Note: "for root only, who becomes that user"}, {Name: "usage"}, {Name: "verbose", Short: 'v', Note: cli.Wordy}, {Name: "version", Short: 'V'},
		{Name: "yaml", Arg: opt.OptionalArg},
	}
}

// ScontrolOptions is what the options came to.
type ScontrolOptions struct {
	cli.ClusterChoice
	all, details, future, oneliner, quiet bool
	json, yaml                            bool
}

// Scontrol shows and changes everything: scontrol(1).
func Scontrol(in *cli.Invocation) int {
	var flagWords []string
	in.Args, flagWords = debugFlagWords(in.Args)
	given, words, ok, code := in.Options(ScontrolFlags(), 1)
	if !ok {
		return code
	}
	words = append(words, flagWords...)
	o := &ScontrolOptions{}
	_, o.all = in.Getenv("SCONTROL_ALL")
	_, o.future = in.Getenv("SCONTROL_FUTURE")
	o.FromEnv(in)
	for _, g := range given {
		switch g.Flag.Name {
		case "help", "usage":
			cli.PrintFlags(in, "scontrol [OPTIONS...] COMMAND [ARGUMENTS...]", ScontrolFlags())
			return 0
		case "version":
			return cli.PrintVersion(in)
		case "uid":
			if err := in.BecomeAsked(g.Value, ""); err != nil {
				in.Errorf("%v", err)
				return 1
			}
		case "cluster", "clusters":
			o.SetClusters(g.Value)
		default:
			o.set(g.Flag.Name)
		}
	}
	if len(words) == 0 {
		return scontrolDialogue(in, o)
	}
	return scontrolOnline(in, o, words)
}

// scontrolOnline runs one command. Some words switch options on and off for those that follow
// in a dialogue; alone they do nothing.
func scontrolOnline(in *cli.Invocation, o *ScontrolOptions, words []string) int {
	if o.say(words) {
		return o.Reach(in)
	}
	if !offline(words) {
		if code := o.Reach(in); code != 0 {
			return code
		}
	}
	return scontrolCommand(in, o, words)
}

// offline tells whether a command works without a controller.
func offline(words []string) bool {
	return words[0] == "version" || strings.HasPrefix(strings.ToLower(words[0]), "er") || len(words) > 1 && strings.HasPrefix(strings.ToLower(words[1]), "host")
}

// set takes one option over.
func (o *ScontrolOptions) set(name string) {
	switch name {
	case "all":
		o.all = true
	case "details":
		o.details = true
	case "future":
		o.future = true
	case "oneliner":
		o.oneliner = true
	case "quiet":
		o.quiet = true
	case "json":
		o.json = true
	case "yaml":
		o.yaml = true
	}
}

// Verb is one command of scontrol: it may be cut to min bytes and takes from
// least to most words (most < 0: any number).
type Verb struct {
	Name        string
	min         int
	least, most int
	run         func(in *cli.Invocation, o *ScontrolOptions, words []string) int // nil: it has no meaning here
	Note        string                                                           // what to do then; else how it differs from Slurm's
}

// Refused tells whether a command has no meaning here.
func (v *Verb) Refused() bool { return v.run == nil }

// Verbs lists the commands in the order in which scontrol looks them up.
func Verbs() []Verb {
	return slices.Concat([]Verb{
		{"create", 2, 1, -1, scontrolCreate, ""},
		{"delete", 1, 1, -1, scontrolDelete, ""},
		{"hold", 4, 1, -1, jobVerb("hold"), ""},
		{"holdu", 5, 1, -1, jobVerb("uhold"), ""},
		{"uhold", 5, 1, -1, jobVerb("uhold"), ""},
		{"release", 3, 1, -1, jobVerb("release"), ""},
		{"requeue", 3, 1, -1, jobVerb("requeue"), ""},
		{"reconfigure", 3, 0, 0, scontrolReconfigure, ""},
		{"requeuehold", 11, 1, -1, jobVerb("requeuehold"), ""},
		{"resume", 3, 1, -1, jobVerb("resume"), ""},
		{"suspend", 2, 1, -1, jobVerb("suspend"), ""},
		{"token", 5, 0, -1, scontrolToken, ""},
		{"top", 3, 1, 1, jobVerb("top"), "for users if priority.user_top is set; refused for a job whose priority was set by hand, and where priorities are too low to tell the jobs apart"},
		{"update", 1, 1, -1, scontrolUpdate, ""},
		{"version", 4, 0, 0, func(in *cli.Invocation, _ *ScontrolOptions, _ []string) int { return cli.PrintVersion(in) }, ""},
		{"wait_job", 2, 1, 1, scontrolWaitJob, ""},
		{"write", 5, 1, 3, scontrolWrite, ""},
	}, showingVerbs(), daemonVerbs(), absentVerbs())
}

// absentVerbs are the commands that have no meaning here.
func absentVerbs() []Verb {
	const power = "nodes are not switched on and off here; use the tools of the node"
	return []Verb{
		{"fsdampeningfactor", 2, 1, 1, nil, "set fair_share_damping in cluster.toml"},
		{"getent", 6, 0, 1, nil, "users are looked up by the name service of each node; use getent there"},
		{"power", 2, 0, -1, nil, power},
		{"shutdown", 8, 0, -1, nil, "stop the daemons with the service manager of their host"},
	}
}

// scontrolCommand finds and runs a command.
func scontrolCommand(in *cli.Invocation, o *ScontrolOptions, words []string) int {
	tag := words[0]
	words = words[1:]
	v, ok := findVerb(tag)
	switch {
	case !ok:
		fmt.Fprintf(in.Stderr, "invalid keyword: %s\n", tag)
		return 1
	case len(words) < v.least && (v.Name == "update" || v.Name == "delete" || v.Name == "create"):
		fmt.Fprintf(in.Stderr, "too few arguments for %s keyword\n", tag)
		return 1
	case len(words) < v.least && (v.Name == "pidinfo" || v.Name == "cancel_reboot"):
		fmt.Fprintf(in.Stderr, "missing argument for keyword:%s\n", tag)
		return 1
	case len(words) < v.least:
		fmt.Fprintf(in.Stderr, "too few arguments for keyword:%s\n", tag)
		return 1
	case v.most >= 0 && len(words) > v.most:
		fmt.Fprintf(in.Stderr, "too many arguments for keyword:%s\n", tag)
		return 1
	}
	if v.Refused() {
		fmt.Fprintf(in.Stderr, "scontrol: %s has no meaning here: %s\n", v.Name, v.Note)
		return 1
	}
	return v.run(in, o, words)
}

// findVerb finds a command by its name, before it looks for an abbreviation.
func findVerb(tag string) (Verb, bool) {
	all := Verbs()
	for _, v := range all {
		if strings.EqualFold(tag, v.Name) {
			return v, true
		}
	}
	for _, v := range all {
		if len(tag) >= v.min && len(tag) < len(v.Name) && strings.EqualFold(tag, v.Name[:len(tag)]) {
			return v, true
		}
	}
	return Verb{}, false
}
