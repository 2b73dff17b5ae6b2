// Package control implements the commands that inspect and change the running cluster: scontrol,
// scancel, sdiag and strigger. scontrol is driven by two tables: Subcommands, and Entities for
// "scontrol show".
package control

import (
	"fmt"
	"strings"

	"muster/cmd/slurm/cli"
	"muster/slurm/opt"
)

// ScontrolFlags returns the options of scontrol(1).
func ScontrolFlags() []opt.Flag {
	const required, optional = opt.RequiredArg, opt.OptionalArg
	return []opt.Flag{
		{Name: "all", Short: 'a', Help: "include hidden partitions"},
		{Name: "cluster", Short: 'M', Arg: required, ArgName: "LIST", Help: "same as --clusters"},
		{Name: "clusters", Short: 'M', Arg: required, ArgName: "LIST", Help: cli.HelpClusters},
		{Name: "details", Short: 'd', Help: "show more details of jobs and nodes"},
		{Name: "federation", Note: cli.NoteSingleCluster},
		{Name: "future", Short: 'F', Help: "include nodes in state FUTURE"},
		{Name: "help", Short: 'h', Help: cli.HelpHelp},
		{Name: "hide", Note: "ignored: hidden partitions are omitted unless --all is given"},
		{Name: "json", Arg: optional, ArgName: "PARSER", Help: cli.HelpJSON},
		{Name: "local", Note: cli.NoteSingleCluster},
		{Name: "oneliner", Short: 'o', Help: "print each record on one line"},
		{Name: "quiet", Short: 'Q', Help: "do not report jobs that were not found or not changed"},
		{Name: "sibling", Note: cli.NoteSingleCluster},
		{Name: "uid", Short: 'u', Arg: required, ArgName: "USER", Help: "act as USER", Note: "only root may use it, and scontrol then runs as that user"},
		{Name: "usage", Help: "same as --help"},
		{Name: "verbose", Short: 'v', Help: "print the time and the number of records before jobs, nodes, partitions and reservations"},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
		{Name: "yaml", Arg: optional, ArgName: "PARSER", Help: cli.HelpYAML},
	}
}

// ScontrolOptions holds the global options of scontrol. In interactive mode, keywords change them
// between commands.
type ScontrolOptions struct {
	clusters                              cli.ClusterSelection
	all, details, future, oneliner, quiet bool
	verbose, json, yaml                   bool
}

// Scontrol implements scontrol(1), which shows and changes jobs, nodes, partitions, reservations
// and the configuration.
func Scontrol(in *cli.Invocation) int {
	var debugFlagArgs []string
	in.Args, debugFlagArgs = splitAtSetDebugFlags(in.Args)
	given, args, ok, code := in.ParseOptions(ScontrolFlags(), 1)
	if !ok {
		return code
	}
	args = append(args, debugFlagArgs...)
	o := &ScontrolOptions{}
	_, o.all = in.Getenv("SCONTROL_ALL")
	_, o.future = in.Getenv("SCONTROL_FUTURE")
	o.clusters.SetFromEnv(in)
	for _, g := range given {
		switch g.Flag.Name {
		case "help", "usage":
			return scontrolHelp(in, o, nil)
		case "version":
			return cli.PrintVersion(in)
		case "uid":
			if err := in.SwitchUserByName(g.Value, ""); err != nil {
				in.Errorf("%v", err)
				return 1
			}
		case "cluster", "clusters":
			o.clusters.Set(g.Value)
		default:
			o.enable(g.Flag.Name)
		}
	}
	if len(args) == 0 {
		return runScontrolInteractive(in, o)
	}
	return runScontrolLine(in, o, args)
}

// runScontrolLine runs one command line. A keyword such as "details" only sets an option for later
// commands in interactive mode.
func runScontrolLine(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	if o.applyKeyword(args) {
		return o.clusters.Verify(in)
	}
	if !worksOffline(args) {
		if code := o.clusters.Verify(in); code != 0 {
			return code
		}
	}
	return runSubcommand(in, o, args)
}

// worksOffline reports whether a command needs no controller: version, errnumstr and the host list
// conversions.
func worksOffline(args []string) bool {
	if args[0] == "version" || strings.HasPrefix(strings.ToLower(args[0]), "er") {
		return true
	}
	return len(args) > 1 && strings.HasPrefix(strings.ToLower(args[1]), "host")
}

// enable turns on the named boolean option and ignores any other name.
func (o *ScontrolOptions) enable(name string) {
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
		o.verbose = false
	case "verbose":
		o.verbose = true
		o.quiet = false
	case "json":
		o.json = true
	case "yaml":
		o.yaml = true
	}
}

// Subcommand is one subcommand of scontrol.
type Subcommand struct {
	Name      string
	minAbbrev int                                                             // length of the shortest accepted abbreviation
	minArgs   int                                                             // minimum number of arguments
	maxArgs   int                                                             // maximum number of arguments, or anyArgs
	run       func(in *cli.Invocation, o *ScontrolOptions, args []string) int // nil if unsupported

	args string // synopsis of the arguments, for --help
	help string // description, for --help
	Note string // how it differs from Slurm or, if unsupported, what to do instead
}

// anyArgs as Subcommand.maxArgs allows any number of arguments.
const anyArgs = -1

// IsUnsupported reports whether Muster rejects the subcommand.
func (c *Subcommand) IsUnsupported() bool { return c.run == nil }

// Subcommands returns all subcommands of scontrol in the order in which abbreviations are matched.
func Subcommands() []Subcommand {
	return []Subcommand{
		// Changes to jobs, nodes, partitions and reservations.
		{Name: "create", minAbbrev: 2, minArgs: 1, maxArgs: anyArgs, run: scontrolCreate,
			args: "SPECIFICATION", help: "create a reservation, a partition or nodes"},
		{Name: "delete", minAbbrev: 1, minArgs: 1, maxArgs: anyArgs, run: scontrolDelete,
			args: "ENTITY=NAME", help: "delete a reservation, a partition or nodes"},
		{Name: "hold", minAbbrev: 4, minArgs: 1, maxArgs: anyArgs, run: jobAction("hold"),
			args: "JOBS", help: "keep pending jobs from starting"},
		{Name: "holdu", minAbbrev: 5, minArgs: 1, maxArgs: anyArgs, run: jobAction("uhold"),
			args: "JOBS", help: "same as uhold"},
		{Name: "uhold", minAbbrev: 5, minArgs: 1, maxArgs: anyArgs, run: jobAction("uhold"),
			args: "JOBS", help: "hold jobs so that their owner may release them"},
		{Name: "release", minAbbrev: 3, minArgs: 1, maxArgs: anyArgs, run: jobAction("release"),
			args: "JOBS", help: "release held jobs"},
		{Name: "requeue", minAbbrev: 3, minArgs: 1, maxArgs: anyArgs, run: jobAction("requeue"),
			args: "[Incomplete] JOBS", help: "return batch jobs to the queue"},
		{Name: "reconfigure", minAbbrev: 3, run: scontrolReconfigure,
			help: "apply this host's cluster.toml, unless it is stale, and print the changes"},
		{Name: "requeuehold", minAbbrev: 11, minArgs: 1, maxArgs: anyArgs, run: jobAction("requeuehold"),
			args: "[Incomplete] [State=SpecialExit] JOBS", help: "return batch jobs to the queue and hold them"},
		{Name: "resume", minAbbrev: 3, minArgs: 1, maxArgs: anyArgs, run: jobAction("resume"),
			args: "JOBS", help: "resume suspended jobs"},
		{Name: "suspend", minAbbrev: 2, minArgs: 1, maxArgs: anyArgs, run: jobAction("suspend"),
			args: "JOBS", help: "suspend running jobs"},
		{Name: "token", minAbbrev: 5, maxArgs: anyArgs, run: scontrolToken,
			args: "[lifespan=SECONDS]", help: "print an authentication token for the calling user"},
		{Name: "top", minAbbrev: 3, minArgs: 1, maxArgs: 1, run: jobAction("top"),
			args: "JOBS", help: "move jobs ahead of their owner's other pending jobs",
			Note: "available to users if priority.user_top is set, and then lowers the other jobs instead of making a nice value negative; rejected for a job whose priority was set manually, and if the priorities are too low to order the jobs"},
		{Name: "update", minAbbrev: 1, minArgs: 1, maxArgs: anyArgs, run: scontrolUpdate,
			args: "SPECIFICATION", help: "change a job, step, node, partition or reservation, as in JobId=12 TimeLimit=30; a pending job also takes Muster's options, as in SpareNodes=1"},
		{Name: "version", minAbbrev: 4, run: func(in *cli.Invocation, _ *ScontrolOptions, _ []string) int { return cli.PrintVersion(in) },
			help: "print the version"},
		{Name: "wait_job", minAbbrev: 2, minArgs: 1, maxArgs: 1, run: scontrolWaitJob,
			args: "JOB", help: "wait until a job is running"},
		{Name: "write", minAbbrev: 5, minArgs: 1, maxArgs: 3, run: scontrolWrite,
			args: "batch_script JOB [FILE]", help: "save a job's batch script to FILE (default slurm-JOB.sh; - for standard output)"},

		// Queries.
		{Name: "completing", minAbbrev: 3, run: func(in *cli.Invocation, _ *ScontrolOptions, _ []string) int { return showCompleting(in) },
			help: "list jobs in state COMPLETING"},
		{Name: "errnumstr", minAbbrev: 2, maxArgs: anyArgs, run: scontrolErrorText,
			args: "NUMBER", help: "print the message for a Slurm error number"},
		{Name: "errnostr", minAbbrev: 6, maxArgs: anyArgs, run: scontrolErrorText,
			args: "NUMBER", help: "same as errnumstr"},
		{Name: "getaddrs", minAbbrev: 8, minArgs: 1, maxArgs: 1, run: scontrolAddresses,
			args: "NODES", help: "print the network addresses of nodes"},
		{Name: "help", minAbbrev: 2, run: scontrolHelp,
			help: "print this help"},
		{Name: "ping", minAbbrev: 3, run: func(in *cli.Invocation, o *ScontrolOptions, _ []string) int { return ping(in, o, "Slurmctld") },
			help: "show whether each controller is up; fails if there is no leader"},
		{Name: "show", minAbbrev: 3, minArgs: 1, maxArgs: anyArgs, run: show,
			args: "ENTITY [ID]", help: "show one of the entities listed below"},

		// Daemons and the processes on a node.
		{Name: "cancel_reboot", minAbbrev: 3, minArgs: 1, maxArgs: 1, run: scontrolCancelReboot,
			args: "NODES", help: "cancel a pending reboot"},
		{Name: "listjobs", minAbbrev: 5, maxArgs: 1, run: scontrolListJobs,
			args: "[NODE]", help: "list the jobs on a node (default: this host)"},
		{Name: "listpids", minAbbrev: 5, maxArgs: 2, run: scontrolListPIDs,
			args: "[JOB[.STEP] [NODE]]", help: "list the processes of jobs on a node (default: this host)"},
		{Name: "liststeps", minAbbrev: 5, maxArgs: 1, run: scontrolListSteps,
			args: "[NODE]", help: "list the steps on a node (default: this host)"},
		{Name: "notify", minAbbrev: 1, minArgs: 2, maxArgs: anyArgs, run: scontrolNotify,
			args: "JOB MESSAGE", help: "send a message to a running job"},
		{Name: "pidinfo", minAbbrev: 3, minArgs: 1, maxArgs: 1, run: scontrolPIDInfo,
			args: "PID", help: "show the job and end time of a process on this host"},
		{Name: "power", minAbbrev: 2, minArgs: 2, maxArgs: 5, run: scontrolPower,
			args: "up|down [asap|force] ALL|NODES [reason=TEXT]", help: "power nodes up, or down once they are idle"},
		{Name: "reboot_nodes", minAbbrev: 3, maxArgs: 6, run: scontrolReboot,
			args: "[ASAP] [nextstate=DOWN|RESUME] [reason=TEXT] ALL|NODES", help: "reboot nodes once they are idle"},
		{Name: "schedloglevel", minAbbrev: 3, minArgs: 1, maxArgs: 1, run: scontrolSchedLogLevel,
			args: "LEVEL", help: "always fails: there is no separate scheduler log",
			Note: "there is no scheduler log to enable, as in Slurm without SlurmSchedLogFile"},
		{Name: "setdebug", minAbbrev: 2, minArgs: 1, maxArgs: 2, run: scontrolSetDebug,
			args: "LEVEL [nodes=NODES]", help: "set the log level of the controllers, or of the daemons on NODES"},
		{Name: "setdebugflags", minAbbrev: 9, minArgs: 1, maxArgs: anyArgs, run: scontrolDebugFlags,
			args: "+FLAG|-FLAG...", help: "ignored: use setdebug",
			Note: "ignored with a warning: a daemon has a single log level, which setdebug sets"},
		{Name: "takeover", minAbbrev: 8, maxArgs: 1, run: scontrolTakeover,
			args: "[INDEX]", help: "transfer leadership to a backup controller (default: the first)"},

		// Unsupported.
		{Name: "fsdampeningfactor", minAbbrev: 2, minArgs: 1, maxArgs: 1, Note: "set fair_share_damping in cluster.toml"},
		{Name: "getent", minAbbrev: 6, maxArgs: 1, Note: "each node looks up users with its own name service; run getent there"},
		{Name: "shutdown", minAbbrev: 8, maxArgs: anyArgs, Note: "stop the daemons with their host's service manager"},
	}
}

// runSubcommand looks up the subcommand args[0], checks the number of arguments and runs it.
func runSubcommand(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	keyword := args[0]
	args = args[1:]
	isEdit := func(name string) bool { return name == "update" || name == "delete" || name == "create" }
	c, ok := findSubcommand(keyword)
	switch {
	case !ok:
		fmt.Fprintf(in.Stderr, "invalid keyword: %s\n", keyword)
		return 1
	case len(args) < c.minArgs && isEdit(c.Name):
		fmt.Fprintf(in.Stderr, "too few arguments for %s keyword\n", keyword)
		return 1
	case len(args) < c.minArgs && (c.Name == "pidinfo" || c.Name == "cancel_reboot"):
		fmt.Fprintf(in.Stderr, "missing argument for keyword:%s\n", keyword)
		return 1
	case len(args) < c.minArgs:
		fmt.Fprintf(in.Stderr, "too few arguments for keyword:%s\n", keyword)
		return 1
	case c.maxArgs >= 0 && len(args) > c.maxArgs:
		fmt.Fprintf(in.Stderr, "too many arguments for keyword:%s\n", keyword)
		return 1
	}
	if c.IsUnsupported() {
		fmt.Fprintf(in.Stderr, "scontrol: %s is not supported: %s\n", c.Name, c.Note)
		return 1
	}
	return c.run(in, o, args)
}

// findSubcommand returns the subcommand with exactly that name or, failing that, the first one
// that it abbreviates.
func findSubcommand(keyword string) (Subcommand, bool) {
	all := Subcommands()
	for _, c := range all {
		if strings.EqualFold(keyword, c.Name) {
			return c, true
		}
	}
	for _, c := range all {
		if len(keyword) >= c.minAbbrev && len(keyword) < len(c.Name) && strings.EqualFold(keyword, c.Name[:len(keyword)]) {
			return c, true
		}
	}
	return Subcommand{}, false
}
