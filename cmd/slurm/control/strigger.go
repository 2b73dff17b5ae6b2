package control

import (
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
)

// noTriggers is what strigger says of all that it can be asked for.
const noTriggers = "there are no triggers here; watch events with squeue and sinfo, or let jobs send mail with --mail-type"

// StriggerFlags are the options of strigger(1), so that those that set triggers are refused by name.
func StriggerFlags() []opt.Flag {
	const r, n = opt.RequiredArg, opt.NoArg
	flags := []opt.Flag{
		{Name: "backup_slurmctld_assumed_control", Short: 'C', Arg: n}, {Name: "backup_slurmctld_failure", Short: 'B', Arg: n},
		{Name: "backup_slurmctld_resumed_operation", Short: 'c', Arg: n}, {Name: "burst_buffer", Arg: n}, {Name: "clear", Arg: n}, {Name: "clusters", Short: 'M', Arg: r},
		{Name: "down", Short: 'd', Arg: n}, {Name: "drained", Short: 'D', Arg: n}, {Name: "draining", Arg: n}, {Name: "fail", Short: 'F', Arg: n}, {Name: "fini", Short: 'f', Arg: n},
		{Name: "flags", Arg: r}, {Name: "get", Arg: n}, {Name: "id", Short: 'i', Arg: r}, {Name: "idle", Short: 'I', Arg: n}, {Name: "jobid", Short: 'j', Arg: r},
		{Name: "node", Short: 'n', Arg: opt.OptionalArg}, {Name: "noheader", Short: 'N', Arg: n}, {Name: "offset", Short: 'o', Arg: r},
		{Name: "primary_database_failure", Short: 'h', Arg: n}, {Name: "primary_database_resumed_operation", Short: 'H', Arg: n},
		{Name: "primary_slurmdbd_failure", Short: 'g', Arg: n}, {Name: "primary_slurmdbd_resumed_operation", Short: 'G', Arg: n},
		{Name: "primary_slurmctld_acct_buffer_full", Short: 'e', Arg: n}, {Name: "primary_slurmctld_failure", Short: 'a', Arg: n},
		{Name: "primary_slurmctld_resumed_control", Short: 'b', Arg: n}, {Name: "primary_slurmctld_resumed_operation", Short: 'A', Arg: n},
		{Name: "program", Short: 'p', Arg: r}, {Name: "quiet", Short: 'Q', Arg: n}, {Name: "reconfig", Short: 'r', Arg: n}, {Name: "resume", Short: 'R', Arg: n},
		{Name: "set", Arg: n}, {Name: "time", Short: 't', Arg: n}, {Name: "up", Short: 'u', Arg: n}, {Name: "user", Arg: r}, {Name: "verbose", Short: 'v', Arg: n},
	}
	for i := range flags {
		switch flags[i].Name {
		case "get", "clusters", "flags", "id", "jobid", "node", "noheader", "quiet", "user", "verbose": // of what there is
		default:
			flags[i].Refuse = noTriggers
		}
	}
	return append(flags, opt.Flag{Name: "help"}, opt.Flag{Name: "usage"}, opt.Flag{Name: "version", Short: 'V'})
}

// Strigger lists no triggers and refuses to set any: strigger(1).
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
			cli.PrintFlags(in, "strigger --get", StriggerFlags())
			return 0
		case "get":
			get = true
		}
	}
	if get {
		return 0 // there are none
	}
	in.Errorf("%s", noTriggers)
	return 1
}
