package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// trainer stands in for a program that saves on USR1. That takes $2 seconds.
// It then exits with $1 or, for "on", goes on until the file "gate"
// exists. A later attempt finishes at once.
const trainer = `#!/usr/bin/perl
exit 0 if $ENV{SLURM_RESTART_COUNT};
sub note { open my $f, ">>", "log"; print $f "@_\n"; close $f }
$SIG{USR1} = sub { sleep($ARGV[1] // 0); note "saved"; exit $ARGV[0] unless $ARGV[0] eq "on" };
open my $f, ">", "ready"; close $f;
select undef, undef, undef, 0.05 until -e "gate";
`

// wrapper is a task with a stage of its own.
const wrapper = `#!/bin/bash
trap 'echo wrapper exit >>log' EXIT
./train "$@"
echo wrapped ${SLURM_RESTART_COUNT:-0} >>log
`

// publish is the script's next stage.
const publish = "echo published ${SLURM_RESTART_COUNT:-0} >>log\n"

func TestCheckpoint_ScriptDoesNotGoOn(t *testing.T) {
	t.Parallel()
	const (
		bash, dash    = "#!/bin/bash\n", "#!/bin/sh\n"
		exitTrap      = "trap 'echo exit $? >>log' EXIT\n"
		signalTrap    = "trap 'sleep 0.1; echo trap >>log' USR1\n"
		useScratch    = "echo model >$MUSTER_SCRATCH/ck\necho $MUSTER_SCRATCH >>dirs\n"
		python        = "#!/usr/bin/env python3\nimport os, subprocess\n"
		pythonPublish = "os.system('''" + publish + "''')\n"
		ended         = "saved,published 1"
		wentOn        = "saved,published 0,published 1"
	)
	cases := []struct {
		name, option, script, want string
	}{
		{"bash", "", bash + "./train 0; " + publish, ended},
		{"dash", "", dash + "set -e\n./train 0 && " + publish, ended},
		{"srun", "", bash + "srun ./train 0\n" + publish, ended},
		{"srun elsewhere", "-N2", dash + "srun -N1 -n1 -r1 ./train 0 2\n" + publish, ended},
		{"wrapper", "", bash + "srun ./wrapper 0\n" + publish, "saved,wrapper exit,wrapped 1,wrapper exit,published 1"},
		{"wrapper elsewhere", "-N2", dash + "srun -N1 -n1 -r1 --wait-for-children ./wrapper 0 2\n" + publish, "saved,wrapper exit,wrapped 1,wrapper exit,published 1"},
		{"inline wrapper", "", bash + "srun sh -c './train 0; " + publish + "'\n", ended},
		{"inline wrapper of a script that decides", "", bash + ": $MUSTER_CHECKPOINT_FILE\nsrun sh -c './train 0; " + publish + "'\n", wentOn},
		{"inline wrapper of a program that fails", "", bash + "srun sh -c './train 3; " + publish + "exit $((SLURM_RESTART_COUNT ? 0 : 3))'\n", wentOn},
		{"pipeline", "", bash + "./train 0 | cat\n" + publish, ended},
		{"subshell", "", bash + "(./train 0; " + publish + ")\n:\n", ended},
		{"substitution", "", dash + "x=$(./train 0)\n" + publish, ended},
		{"launcher", "", dash + "timeout 600 ./train 0\n" + publish, ended},
		{"wait", "", dash + "./train 0 &\nwait\n" + publish, ended},
		{"bash traps", "", bash + exitTrap + signalTrap + "./train 0 &\nwait\n" + publish, "saved,trap,exit 75,published 1,exit 0"},
		{"dash traps", "", dash + exitTrap + signalTrap + "./train 0\n" + publish, "saved,trap,exit 75,published 1,exit 0"},
		{"python", "", "#!/usr/bin/env python3\nimport os, subprocess\ntry:\n  subprocess.run(['./train', '0'])\n  os.system('''" + publish +
			"''')\nfinally:\n  os.system('echo finally >>log')\n", "saved,finally,published 1,finally"},
		{"python with pipes", "", python + "subprocess.run(['./train', '0'], capture_output=True)\n" + pythonPublish, ended},
		{"python with check_output", "", python + "subprocess.check_output(['./train', '0'])\n" + pythonPublish, ended},
		{"python with os.system", "", python + "os.system('./train 0')\n" + pythonPublish, ended},
		{"python below the script", "", dash + "python3 - <<'E'\n" + python + "subprocess.run(['./train', '0'])\n" + pythonPublish + "E\n", ended},
		{"make", "", bash + "make -f - <<'E'\nreport: model\n\t" + strings.ReplaceAll(publish, "$", "$$") + "model:\n\t./train 0\nE\n", ended},
		{"program goes on", "", bash + "./train on\n" + publish, ended},
		{"program goes on past the time to save", "--checkpoint-signal=USR1@1", dash + "echo $$ >pid\n" + signalTrap + "./train on &\nwait\nwait\n" + publish, "saved,trap,trap,published 1"},
		{"program fails", "", bash + "./train 3\n" + publish, wentOn},
		{"script decides", "", bash + "./train 0\n: $MUSTER_CHECKPOINT_FILE\n" + publish, wentOn},
		{"B:", "--checkpoint-signal=B:USR1", bash + "trap 'kill -USR1 $!' USR1\n./train 0 &\nwait\nwait\n" + publish, wentOn},
		{"scratch", "", bash + useScratch + "./train 0\n" + publish, ended},
		{"scratch and requeue", "--on-node-fail=requeue", bash + useScratch + "./train 0\n" + publish, ended},
	}
	base := t.TempDir()
	config := filepath.Join(base, "cluster.toml")
	err := os.WriteFile(config, []byte("[scratch]\nbase = \""+base+"\"\n[[node]]\nnames = \"n[1-4]\"\ncpus = 32\nmemory = 4000\n[[partition]]\nname = \"all\"\nnodes = \"n[1-4]\"\ndefault = true\n"), 0o644)
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.Up(t, "--controllers=1", "--conf", config)
	c.MustRun(base, "scontrol", "update", "NodeName=n[3-4]", "State=DRAIN", "Reason=later")
	read := func(dir, name string) string {
		text, _ := os.ReadFile(filepath.Join(dir, name))
		return strings.TrimSpace(string(text))
	}
	ids, dirs := map[string]string{}, map[string]string{}
	for _, test := range cases {
		if _, err := exec.LookPath("python3"); err != nil && strings.HasPrefix(test.name, "python") {
			continue
		}
		dir := t.TempDir()
		for name, text := range map[string]string{"train": trainer, "wrapper": wrapper, "job": test.script} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		args := append([]string{"--parsable", "--mem=100", "-o", "out", "--checkpoint-signal=USR1@600"}, strings.Fields(test.option)...)
		ids[test.name], dirs[test.name] = strings.TrimSpace(c.MustRun(dir, "sbatch", append(args, "job")...)), dir
	}
	for name, dir := range dirs {
		poll.Until(t, name+" runs", func() bool { _, err := os.Stat(filepath.Join(dir, "ready")); return err == nil })
	}
	c.MustRun(base, "scontrol", "update", "NodeName=n[1-2]", "State=DRAIN", "Reason=test")
	c.MustRun(base, "scontrol", "update", "NodeName=n[3-4]", "State=RESUME")
	for _, test := range cases {
		id, dir := ids[test.name], dirs[test.name]
		if id == "" {
			continue
		}
		t.Run(test.name, func(t *testing.T) {
			defer func() { t.Log(read(dir, "out")) }()
			poll.Until(t, "the program has saved", func() bool { return strings.Contains(read(dir, "log"), "saved") })
			if strings.Contains(test.script, signalTrap+"./train on") {
				poll.Until(t, "the trap has run", func() bool { return strings.Contains(read(dir, "log"), "trap") })
				poll.Until(t, "the script is held again", func() bool {
					return strings.Contains(read("/proc/"+read(dir, "pid"), "status"), "State:\tT")
				})
			}
			if err := os.WriteFile(filepath.Join(dir, "gate"), nil, 0o644); err != nil {
				t.Fatal(err)
			}
			poll.Until(t, "the job has completed", func() bool { return c.MustRun(dir, "sacct", "-nXP", "-j", id, "-o", "state") == "COMPLETED\n" })
			if got := strings.ReplaceAll(read(dir, "log"), "\n", ","); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
			if got, want := strings.Contains(read(dir, "out"), "no further command"), test.want != wentOn; got != want {
				t.Errorf("the output says that the script was ended: %t, want %t", got, want)
			}
			if !strings.Contains(test.script, useScratch) {
				return
			}
			scratch := strings.Fields(read(dir, "dirs"))[0]
			if read(scratch, "ck") != "model" {
				t.Errorf("%s is gone", scratch)
			}
			if why := c.MustRun(dir, "muster", "why", id); test.option != "" && !strings.Contains(why, scratch) {
				t.Errorf("muster why does not name %s:\n%s", scratch, why)
			}
		})
	}
}
