package main

import "testing"

// Subcommands that need no controller must respond as in Slurm 26.05.3.
func TestScontrol_OfflineSubcommands(t *testing.T) {
	const usage = "Usage: setdebugflags {+|-}NAME [{+|-}NAME] [nodes=<NODES>]\n"
	for _, c := range []struct {
		words          []string
		code           int
		stdout, stderr string
	}{
		{words: []string{"errnumstr", "0"}, stdout: "No error\n"},
		{words: []string{"errnumstr", "2017"}, stdout: "Invalid job id specified\n"},
		{words: []string{"errnostr", "2"}, stdout: "No such file or directory\n"},
		{words: []string{"errnumstr", "99999"}, stdout: "Unknown error 99999\n"},
		{words: []string{"errnumstr", "999"}, stdout: "Unknown error 999\n"},
		{words: []string{"errnumstr", "x"}, code: 1, stderr: "numeric arguments required for keyword:errnumstr\n"},
		{words: []string{"errnumstr"}, code: 1, stderr: "one arguments required for keyword:errnumstr\n"},
		{words: []string{"setdebugflags", "backfill"}, code: 1, stderr: "invalid debug flag: backfill\n" + usage},
		{words: []string{"setdebugflags", "+steps", "-nosuch"}, code: 1, stderr: "scontrol: error: Invalid DebugFlag: nosuch\ninvalid debug flag: -nosuch\n"},
		{words: []string{"setdebugflags", "-backfill", "+Gres,Steps", "nodes=n1"}, code: 1, stderr: "slurm_set_debug_flags error:Permission denied\n"},
		{words: []string{"schedloglevel", "7"}, code: 1, stderr: "invalid schedlog level: 7\n"},
		{words: []string{"schedloglevel", "enable"}, code: 1, stderr: "slurm_set_schedlog_level error:Permission denied\n"},
		{words: []string{"pidinfo"}, code: 1, stderr: "missing argument for keyword:pidinfo\n"},
		{words: []string{"delete", "a", "b", "c"}, code: 1, stderr: "scontrol: error: Proper format is 'delete <ENTITY>=<ID>' or 'delete <ENTITY> <ID>'\n"},
		{words: []string{"details"}},
		{words: []string{"quit"}},
	} {
		code, stdout, stderr := runOffline(t, "/", "", append([]string{"scontrol"}, c.words...)...)
		if code != c.code || stdout != c.stdout || stderr != c.stderr {
			t.Errorf("%v: exit %d, %q, %q; want %d, %q, %q", c.words, code, stdout, stderr, c.code, c.stdout, c.stderr)
		}
	}
}
