package control

import (
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
)

// noTriggers is the reason that strigger gives for every unsupported request.
const noTriggers = "there are no triggers; watch events with squeue and sinfo, or have jobs send mail with --mail-type"

// StriggerFlags returns the options of strigger(1). Those that set or clear triggers are listed so
// that they can be rejected by name.
func StriggerFlags() []opt.Flag {
	const required = opt.RequiredArg
	const ignored = "ignored: the list of triggers is always empty"
	return []opt.Flag{
		{Name: "backup_slurmctld_assumed_control", Short: 'C', Refuse: noTriggers},
		{Name: "backup_slurmctld_failure", Short: 'B', Refuse: noTriggers},
		{Name: "backup_slurmctld_resumed_operation", Short: 'c', Refuse: noTriggers},
		{Name: "burst_buffer", Refuse: noTriggers},
		{Name: "clear", Refuse: noTriggers},
		{Name: "clusters", Short: 'M', Arg: required, ArgName: "LIST", Help: ignored},
		{Name: "down", Short: 'd', Refuse: noTriggers},
		{Name: "drained", Short: 'D', Refuse: noTriggers},
		{Name: "draining", Refuse: noTriggers},
		{Name: "fail", Short: 'F', Refuse: noTriggers},
		{Name: "fini", Short: 'f', Refuse: noTriggers},
		{Name: "flags", Arg: required, ArgName: "FLAGS", Help: ignored},
		{Name: "get", Help: "list the triggers; the list is always empty"},
		{Name: "id", Short: 'i', Arg: required, ArgName: "ID", Help: ignored},
		{Name: "idle", Short: 'I', Refuse: noTriggers},
		{Name: "jobid", Short: 'j', Arg: required, ArgName: "JOB", Help: ignored},
		{Name: "node", Short: 'n', Arg: opt.OptionalArg, ArgName: "NODES", Help: ignored},
		{Name: "noheader", Short: 'N', Help: ignored},
		{Name: "offset", Short: 'o', Arg: required, ArgName: "SECONDS", Refuse: noTriggers},
		{Name: "primary_database_failure", Short: 'h', Refuse: noTriggers},
		{Name: "primary_database_resumed_operation", Short: 'H', Refuse: noTriggers},
		{Name: "primary_slurmdbd_failure", Short: 'g', Refuse: noTriggers},
		{Name: "primary_slurmdbd_resumed_operation", Short: 'G', Refuse: noTriggers},
		{Name: "primary_slurmctld_acct_buffer_full", Short: 'e', Refuse: noTriggers},
		{Name: "primary_slurmctld_failure", Short: 'a', Refuse: noTriggers},
		{Name: "primary_slurmctld_resumed_control", Short: 'b', Refuse: noTriggers},
		{Name: "primary_slurmctld_resumed_operation", Short: 'A', Refuse: noTriggers},
		{Name: "program", Short: 'p', Arg: required, ArgName: "PATH", Refuse: noTriggers},
		{Name: "quiet", Short: 'Q', Help: ignored},
		{Name: "reconfig", Short: 'r', Refuse: noTriggers},
		{Name: "resume", Short: 'R', Refuse: noTriggers},
		{Name: "set", Refuse: noTriggers},
		{Name: "time", Short: 't', Refuse: noTriggers},
		{Name: "up", Short: 'u', Refuse: noTriggers},
		{Name: "user", Arg: required, ArgName: "USER", Help: ignored},
		{Name: "verbose", Short: 'v', Help: ignored},
		{Name: "help", Help: cli.HelpHelp},
		{Name: "usage", Help: "same as --help"},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
	}
}

// Strigger implements strigger(1). Muster has no triggers: --get lists nothing, and everything
// else fails.
func Strigger(in *cli.Invocation) int {
	given, _, ok, code := in.Options(StriggerFlags(), 1)
	if !ok {
		return code
	}
	get := false
	for _, g := range given {
		switch g.Flag.Name {
		case "version":
			return cli.PrintVersion(in)
		case "help", "usage":
			return cli.PrintHelp(in, cli.Help{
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
