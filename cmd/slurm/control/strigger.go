package control

import (
	"muster/cmd/slurm/cli"
	"muster/slurm/opt"
)

// noTriggers is the reason that strigger gives for every unsupported request.
const noTriggers = "there are no triggers; follow muster events, or set up [notify] in cluster.toml"

// StriggerFlags returns the options of strigger(1). Those that set or clear triggers are listed so
// that they can be rejected by name.
func StriggerFlags() []opt.Flag {
	const required = opt.RequiredArg
	const ignored = "ignored: the list of triggers is always empty"
	return []opt.Flag{
		{Name: "backup_slurmctld_assumed_control", Short: 'C', Unsupported: noTriggers},
		{Name: "backup_slurmctld_failure", Short: 'B', Unsupported: noTriggers},
		{Name: "backup_slurmctld_resumed_operation", Short: 'c', Unsupported: noTriggers},
		{Name: "burst_buffer", Unsupported: noTriggers},
		{Name: "clear", Unsupported: noTriggers},
		{Name: "clusters", Short: 'M', Arg: required, ArgName: "LIST", Help: ignored},
		{Name: "down", Short: 'd', Unsupported: noTriggers},
		{Name: "drained", Short: 'D', Unsupported: noTriggers},
		{Name: "draining", Unsupported: noTriggers},
		{Name: "fail", Short: 'F', Unsupported: noTriggers},
		{Name: "fini", Short: 'f', Unsupported: noTriggers},
		{Name: "flags", Arg: required, ArgName: "FLAGS", Help: ignored},
		{Name: "get", Help: "list the triggers; the list is always empty"},
		{Name: "id", Short: 'i', Arg: required, ArgName: "ID", Help: ignored},
		{Name: "idle", Short: 'I', Unsupported: noTriggers},
		{Name: "jobid", Short: 'j', Arg: required, ArgName: "JOB", Help: ignored},
		{Name: "node", Short: 'n', Arg: opt.OptionalArg, ArgName: "NODES", Help: ignored},
		{Name: "noheader", Short: 'N', Help: ignored},
		{Name: "offset", Short: 'o', Arg: required, ArgName: "SECONDS", Unsupported: noTriggers},
		{Name: "primary_database_failure", Short: 'h', Unsupported: noTriggers},
		{Name: "primary_database_resumed_operation", Short: 'H', Unsupported: noTriggers},
		{Name: "primary_slurmdbd_failure", Short: 'g', Unsupported: noTriggers},
		{Name: "primary_slurmdbd_resumed_operation", Short: 'G', Unsupported: noTriggers},
		{Name: "primary_slurmctld_acct_buffer_full", Short: 'e', Unsupported: noTriggers},
		{Name: "primary_slurmctld_failure", Short: 'a', Unsupported: noTriggers},
		{Name: "primary_slurmctld_resumed_control", Short: 'b', Unsupported: noTriggers},
		{Name: "primary_slurmctld_resumed_operation", Short: 'A', Unsupported: noTriggers},
		{Name: "program", Short: 'p', Arg: required, ArgName: "PATH", Unsupported: noTriggers},
		{Name: "quiet", Short: 'Q', Help: ignored},
		{Name: "reconfig", Short: 'r', Unsupported: noTriggers},
		{Name: "resume", Short: 'R', Unsupported: noTriggers},
		{Name: "set", Unsupported: noTriggers},
		{Name: "time", Short: 't', Unsupported: noTriggers},
		{Name: "up", Short: 'u', Unsupported: noTriggers},
		{Name: "user", Arg: required, ArgName: "USER", Help: ignored},
		{Name: "verbose", Short: 'v', Help: ignored},
		{Name: "help", Help: cli.HelpHelp},
		{Name: "usage", Help: cli.HelpUsage},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
	}
}

// Strigger implements strigger(1). Muster has no triggers: --get lists nothing, and everything
// else fails.
func Strigger(in *cli.Invocation) int {
	given, _, ok, code := in.ParseOptions(StriggerFlags(), 1)
	if !ok {
		return code
	}
	get := false
	for _, g := range given {
		switch g.Flag.Name {
		case "version":
			return cli.PrintVersion(in)
		case "help", "usage":
			return cli.PrintHelpOrUsage(in, g.Flag.Name, cli.Help{
				Usage:   "--get [OPTIONS...]",
				Summary: "List event triggers; Muster has none, and this command exists only for compatibility.",
				Flags:   StriggerFlags(),
			})
		case "get":
			get = true
		}
	}
	if get {
		return 0 // the list is always empty
	}
	in.Errorf("%s", noTriggers)
	return 1
}
