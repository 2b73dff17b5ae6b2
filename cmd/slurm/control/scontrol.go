// Package control implements the commands that inspect and change the running cluster: scontrol,
// scancel, sdiag and strigger. scontrol is driven by two tables: Subcommands, and Entities for
// "scontrol show".
package control

import (
	"fmt"
	"strings"

	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
)

// ScontrolFlags returns the options of scontrol(1).
func ScontrolFlags() []opt.Flag {
	const required, optional = opt.RequiredArg, opt.OptionalArg
	return []opt.Flag{
		{Name: "all", Short: 'a', Help: "include hidden partitions"},
		{Name: "cluster", Short: 'M', Arg: required, ArgName: "LIST", Help: "same as --clusters"},
		{Name: "clusters", Short: 'M', Arg: required, ArgName: "LIST", Help: cli.HelpClusters},
		{Name: "details", Short: 'd', Help: "show more details of jobs and nodes"},
		{Name: "federation", Note: cli.OneCluster},
		{Name: "future", Short: 'F', Help: "include nodes in state FUTURE"},
		{Name: "help", Short: 'h', Help: cli.HelpHelp},
		{Name: "hide", Note: "ignored: hidden partitions are omitted unless --all is given"},
		{Name: "json", Arg: optional, ArgName: "PARSER", Help: cli.HelpJSON},
		{Name: "local", Note: cli.OneCluster},
		{Name: "oneliner", Short: 'o', Help: "print each record on one line"},
		{Name: "quiet", Short: 'Q', Help: "do not report jobs that were not found or not changed"},
		{Name: "sibling", Note: cli.OneCluster},
		{Name: "uid", Short: 'u', Arg: required, ArgName: "USER", Help: "act as USER", Note: "only root may use it, and scontrol then runs as that user"},
		{Name: "usage", Help: "same as --help"},
		{Name: "verbose", Short: 'v', Note: cli.Wordy},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
		{Name: "yaml", Arg: optional, ArgName: "PARSER", Help: cli.HelpYAML},
	}
}

// ScontrolOptions holds the global options of scontrol. In interactive mode, keywords change them
// between commands.
type ScontrolOptions struct {
	clusters                              cli.ClusterChoice
	all, details, future, oneliner, quiet bool
	json, yaml                            bool
}

// Scontrol implements scontrol(1), which shows and changes jobs, nodes, partitions, reservations
// and the configuration.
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
	o.clusters.FromEnv(in)
	for _, g := range given {
		switch g.Flag.Name {
		case "help", "usage":
			return scontrolHelp(in, o, nil)
		case "version":
			return cli.PrintVersion(in)
		case "uid":
			if err := in.BecomeAsked(g.Value, ""); err != nil {
				in.Errorf("%v", err)
				return 1
			}
		case "cluster", "clusters":
			o.clusters.SetClusters(g.Value)
		default:
			o.set(g.Flag.Name)
		}
	}
	if len(words) == 0 {
		return scontrolDialogue(in, o)
	}
	return scontrolOnline(in, o, words)
}

// runScontrolLine runs one command line. A keyword such as "details" only sets an option for later
// commands in interactive mode.
func scontrolOnline(in *cli.Invocation, o *ScontrolOptions, words []string) int {
	if o.say(words) {
		return o.clusters.Reach(in)
	}
	if !offline(words) {
		if code := o.clusters.Reach(in); code != 0 {
			return code
		}
	}
	return scontrolCommand(in, o, words)
}

// worksOffline reports whether a command needs no controller: version, errnumstr and the host list
// conversions.
func offline(words []string) bool {
	if words[0] == "version" || strings.HasPrefix(strings.ToLower(words[0]), "er") {
		return true
	}
	return len(words) > 1 && strings.HasPrefix(strings.ToLower(words[1]), "host")
}

// enable turns on the named boolean option and ignores any other name.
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

// Subcommand is one subcommand of scontrol.
type Verb struct {
	Name  string
	min   int                                                              // length of the shortest accepted abbreviation
	least int                                                              // minimum number of arguments
	most  int                                                              // maximum number of arguments, or anyArgs
	run   func(in *cli.Invocation, o *ScontrolOptions, words []string) int // nil if unsupported

	args string // synopsis of the arguments, for --help
	help string // description, for --help
	Note string // how it differs from Slurm or, if unsupported, what to do instead
}

// anyArgs as Subcommand.maxArgs allows any number of arguments.
const anyArgs = -1

// IsUnsupported reports whether Muster rejects the subcommand.
func (v *Verb) Refused() bool { return v.run == nil }

// Subcommands returns all subcommands of scontrol in the order in which abbreviations are matched.
func Verbs() []Verb {
	return []Verb{
		// Changes to jobs, nodes, partitions and reservations.
		{Name: "create", min: 2, least: 1, most: anyArgs, run: scontrolCreate,
			args: "SPECIFICATION", help: "create a reservation, a partition or nodes"},
		{Name: "delete", min: 1, least: 1, most: anyArgs, run: scontrolDelete,
			args: "ENTITY=NAME", help: "delete a reservation, a partition or nodes"},
		{Name: "hold", min: 4, least: 1, most: anyArgs, run: jobVerb("hold"),
			args: "JOBS", help: "keep pending jobs from starting"},
		{Name: "holdu", min: 5, least: 1, most: anyArgs, run: jobVerb("uhold"),
			args: "JOBS", help: "same as uhold"},
		{Name: "uhold", min: 5, least: 1, most: anyArgs, run: jobVerb("uhold"),
			args: "JOBS", help: "hold jobs so that their owner may release them"},
		{Name: "release", min: 3, least: 1, most: anyArgs, run: jobVerb("release"),
			args: "JOBS", help: "release held jobs"},
		{Name: "requeue", min: 3, least: 1, most: anyArgs, run: jobVerb("requeue"),
			args: "[Incomplete] JOBS", help: "return batch jobs to the queue"},
		{Name: "reconfigure", min: 3, run: scontrolReconfigure,
			help: "apply this host's cluster.toml to the cluster"},
		{Name: "requeuehold", min: 11, least: 1, most: anyArgs, run: jobVerb("requeuehold"),
			args: "[Incomplete] [State=SpecialExit] JOBS", help: "return batch jobs to the queue and hold them"},
		{Name: "resume", min: 3, least: 1, most: anyArgs, run: jobVerb("resume"),
			args: "JOBS", help: "resume suspended jobs"},
		{Name: "suspend", min: 2, least: 1, most: anyArgs, run: jobVerb("suspend"),
			args: "JOBS", help: "suspend running jobs"},
		{Name: "token", min: 5, most: anyArgs, run: scontrolToken,
			args: "[lifespan=SECONDS]", help: "print an authentication token for the calling user"},
		{Name: "top", min: 3, least: 1, most: 1, run: jobVerb("top"),
			args: "JOBS", help: "move jobs ahead of their owner's other pending jobs",
			Note: "available to users if priority.user_top is set; rejected for a job whose priority was set manually, and if the priorities are too low to order the jobs"},
		{Name: "update", min: 1, least: 1, most: anyArgs, run: scontrolUpdate,
			args: "SPECIFICATION", help: "change a job, step, node, partition or reservation, as in JobId=12 TimeLimit=30"},
		{Name: "version", min: 4, run: func(in *cli.Invocation, _ *ScontrolOptions, _ []string) int { return cli.PrintVersion(in) },
			help: "print the version"},
		{Name: "wait_job", min: 2, least: 1, most: 1, run: scontrolWaitJob,
			args: "JOB", help: "wait until a job is running"},
		{Name: "write", min: 5, least: 1, most: 3, run: scontrolWrite,
			args: "batch_script JOB [FILE]", help: "save a job's batch script to FILE (default slurm-JOB.sh; - for standard output)"},

		// Queries.
		{Name: "completing", min: 3, run: func(in *cli.Invocation, _ *ScontrolOptions, _ []string) int { return completing(in) },
			help: "list jobs in state COMPLETING"},
		{Name: "errnumstr", min: 2, most: anyArgs, run: scontrolErrorText,
			args: "NUMBER", help: "print the message for a Slurm error number"},
		{Name: "errnostr", min: 6, most: anyArgs, run: scontrolErrorText,
			args: "NUMBER", help: "same as errnumstr"},
		{Name: "getaddrs", min: 8, least: 1, most: 1, run: scontrolAddresses,
			args: "NODES", help: "print the network addresses of nodes"},
		{Name: "help", min: 2, run: scontrolHelp,
			help: "print this help"},
		{Name: "ping", min: 3, run: func(in *cli.Invocation, o *ScontrolOptions, _ []string) int { return Ping(in, o, "Slurmctld") },
			help: "show whether each controller is up"},
		{Name: "show", min: 3, least: 1, most: anyArgs, run: show,
			args: "ENTITY [ID]", help: "show one of the entities listed below"},

		// Daemons and the processes on a node.
		{Name: "cancel_reboot", min: 3, least: 1, most: 1, run: scontrolCancelReboot,
			args: "NODES", help: "cancel a pending reboot"},
		{Name: "listjobs", min: 5, most: 1, run: scontrolListJobs,
			args: "[NODE]", help: "list the jobs on a node (default: this host)"},
		{Name: "listpids", min: 5, most: 2, run: scontrolListPIDs,
			args: "[JOB[.STEP] [NODE]]", help: "list the processes of jobs on a node (default: this host)"},
		{Name: "liststeps", min: 5, most: 1, run: scontrolListSteps,
			args: "[NODE]", help: "list the steps on a node (default: this host)"},
		{Name: "notify", min: 1, least: 2, most: anyArgs, run: scontrolNotify,
			args: "JOB MESSAGE", help: "send a message to a running job"},
		{Name: "pidinfo", min: 3, least: 1, most: 1, run: scontrolPIDInfo,
			args: "PID", help: "show the job and end time of a process on this host"},
		{Name: "reboot_nodes", min: 3, most: 6, run: scontrolReboot,
			args: "[ASAP] [nextstate=DOWN|RESUME] [reason=TEXT] ALL|NODES", help: "reboot nodes once they are idle"},
		{Name: "schedloglevel", min: 3, least: 1, most: 1, run: scontrolSchedLogLevel,
			args: "LEVEL", help: "always fails: there is no separate scheduler log",
			Note: "there is no scheduler log to enable, as in Slurm without SlurmSchedLogFile"},
		{Name: "setdebug", min: 2, least: 1, most: 2, run: scontrolSetDebug,
			args: "LEVEL [nodes=NODES]", help: "set the log level of the controllers, or of the daemons on NODES"},
		{Name: "setdebugflags", min: 9, least: 1, most: anyArgs, run: scontrolDebugFlags,
			args: "+FLAG|-FLAG...", help: "ignored: use setdebug",
			Note: "ignored with a warning: a daemon has a single log level, which setdebug sets"},
		{Name: "takeover", min: 8, most: 1, run: scontrolTakeover,
			args: "[INDEX]", help: "transfer leadership to a backup controller (default: the first)"},

		// Unsupported.
		{Name: "fsdampeningfactor", min: 2, least: 1, most: 1, Note: "set fair_share_damping in cluster.toml"},
		{Name: "getent", min: 6, most: 1, Note: "each node looks up users with its own name service; run getent there"},
		{Name: "power", min: 2, most: anyArgs, Note: "Muster does not power nodes up or down; use the node's own tools"},
		{Name: "shutdown", min: 8, most: anyArgs, Note: "stop the daemons with their host's service manager"},
	}
}

// runSubcommand looks up the subcommand words[0], checks the number of arguments and runs it.
func scontrolCommand(in *cli.Invocation, o *ScontrolOptions, words []string) int {
	tag := words[0]
	words = words[1:]
	isEdit := func(name string) bool { return name == "update" || name == "delete" || name == "create" }
	v, ok := findVerb(tag)
	switch {
	case !ok:
		fmt.Fprintf(in.Stderr, "invalid keyword: %s\n", tag)
		return 1
	case len(words) < v.least && isEdit(v.Name):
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
		fmt.Fprintf(in.Stderr, "scontrol: %s is not supported: %s\n", v.Name, v.Note)
		return 1
	}
	return v.run(in, o, words)
}

// findSubcommand returns the subcommand with exactly that name or, failing that, the first one
// that it abbreviates.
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
