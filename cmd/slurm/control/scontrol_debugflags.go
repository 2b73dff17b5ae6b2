package control

import (
	"fmt"
	"slices"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
)

// debugFlags returns the valid values of DebugFlags in slurm.conf(5).
func debugFlags() []string {
	return strings.Fields(`accrue agent auditrpcs audittls backfill backfillmap burstbuffer cgroup conmgr cpu_bind cpufrequency
		data dbd_agent dependency elasticsearch energy federation gres hetjob gang glob_silence jobaccountgather jobcomp license
		namespace metrics network networkraw nodefeatures no_conf_hash power priority profile protocol reservation route script
		selecttype steps switch thread tls tracejobs triggers`)
}

// scontrolDebugFlags implements "scontrol setdebugflags". It validates the flags as Slurm does and
// then only warns, because Muster's daemons have a single log level.
func scontrolDebugFlags(in *cli.Invocation, _ *ScontrolOptions, args []string) int {
	for i, w := range args {
		key, _, _ := strings.Cut(strings.ToLower(w), "=")
		if i == len(args)-1 && (key == "node" || key == "nodes") {
			break
		}
		if w == "" || w[0] != '+' && w[0] != '-' {
			fmt.Fprintf(in.Stderr, "invalid debug flag: %s\nUsage: setdebugflags {+|-}NAME [{+|-}NAME] [nodes=<NODES>]\n", w)
			return 1
		}
		for _, name := range cli.SplitList(w[1:]) {
			if !slices.Contains(debugFlags(), strings.ToLower(name)) {
				in.Errorf("Invalid DebugFlag: %s", name)
				fmt.Fprintf(in.Stderr, "invalid debug flag: %s\n", w)
				return 1
			}
		}
	}
	if in.UID != 0 {
		fmt.Fprintln(in.Stderr, "slurm_set_debug_flags error:Permission denied")
		return 1
	}
	fmt.Fprintln(in.Stderr, "scontrol: warning: debug flags have no effect: each daemon has a single log level, which setdebug sets")
	return 0
}

// splitAtSetDebugFlags splits args before "setdebugflags", so that its arguments, such as
// -backfill, are not parsed as options.
func splitAtSetDebugFlags(args []string) (before, rest []string) {
	i := slices.IndexFunc(args, func(a string) bool { return abbreviates(a, "setdebugflags", len("setdebugf")) })
	if i < 0 {
		return args, nil
	}
	return args[:i], args[i:]
}

// scontrolSchedLogLevel implements "scontrol schedloglevel". It always fails, as in Slurm without
// SlurmSchedLogFile: there is no scheduler log, and "muster why" explains scheduling decisions
// instead.
func scontrolSchedLogLevel(in *cli.Invocation, _ *ScontrolOptions, args []string) int {
	switch w := strings.ToLower(args[0]); {
	case !slices.Contains([]string{"0", "1", "disable", "enable"}, w):
		fmt.Fprintf(in.Stderr, "invalid schedlog level: %s\n", args[0])
	case in.UID != 0:
		fmt.Fprintln(in.Stderr, "slurm_set_schedlog_level error:Permission denied")
	default:
		fmt.Fprintln(in.Stderr, "slurm_set_schedlog_level error:"+api.CodeDisabled.Text())
	}
	return 1
}
