package slurmdiff

import "fmt"

// stepRecordFunctions defines step_record JOB STEP, which prints the state and exit code of a step
// once accounting has them.
const stepRecordFunctions = `
has_ended() { [[ $(sacct -DnP -j $1 -o end | tail -1) == 2* ]]; }
step_record() {
	await has_ended $1.$2
	echo "step $2=$(sacct -DnP -j $1.$2 -o state,exitcode | tail -1)"
}
`

// launchers holds the ways to run "srun $step_options sh task" in a job with $job_options. Each
// leaves srun's exit code in the file code, and its messages in log.
var launchers = []struct{ name, command string }{
	{"sbatch", `as_user sbatch -Q -W --no-requeue -o log $job_options --wrap "trap : TERM; srun $step_options sh task; echo \$? >code"`},
	{"salloc", `as_user salloc $job_options sh -c "srun $step_options sh task 2>log; echo \$? >code"`},
	{"srun", `{ as_user srun $job_options $step_options sh task 2>log; echo $? >code; }`},
}

// nodeLossSuite sets the second node of a running step down.
//
// Verifies: sbatch option no-kill
// Verifies: salloc option no-kill
// Verifies: srun option no-kill
func nodeLossSuite() probeSuite {
	s := probeSuite{name: "nodeloss", sample: 3}
	for _, options := range []struct{ job, step string }{{"--no-kill", ""}, {"--no-kill", "--no-kill"}, {"", ""}, {"", "--no-kill"}} {
		for _, launcher := range launchers {
			stepSurvives := options.job != "" && options.step != ""
			if launcher.name == "srun" && options.job != options.step {
				continue // one option covers both
			}
			release := ""
			if stepSurvives {
				release = "await grep -qs 'Node failure' log; touch go"
			}
			script := fmt.Sprintf(`%s
job_options='-w n[1-2] %s' step_options='%s'
echo 'echo $SLURM_JOB_ID >up$SLURM_PROCID; until [ -e go ]; do sleep 0.1; done; touch survived$SLURM_PROCID' >task
%s >/dev/null 2>&1 &
await test -s up0 -a -s up1
job=$(<up0)
track $job
scontrol update node=n2 state=down reason=probe
%s
await test -s code
wait
await_end $job
scontrol update node=n2 state=resume 2>/dev/null
echo "srun=$(<code)"
echo "message=$(grep 'Node failure' log | sort -u)"
echo "survived=$(ls | grep survived0)"
job_fields $job JobState
`, stepRecordFunctions, options.job, options.step, launcher.command, release)
			if launcher.name == "srun" && stepSurvives {
				script += "job_fields $job ExitCode\n" // sacct in Slurm loses the step of this resized job
			} else {
				script += "step_record $job 0\n"
			}
			probe := newProbe(s.name, fmt.Sprintf("%s job(%s) step(%s)", launcher.name, options.job, options.step), script)
			probe.Root = true
			s.probes = append(s.probes, probe)
		}
	}
	return s
}

// outOfMemorySuite compares where an out-of-memory kill is recorded.
//
// Verifies: sbatch option mem oom-kill-step
// Verifies: salloc option mem oom-kill-step
// Verifies: srun option mem oom-kill-step
func outOfMemorySuite() probeSuite {
	const hog = "dd if=/dev/zero of=/dev/null bs=100M count=1"
	s := probeSuite{name: "oom", workers: 2, sample: 2}
	for _, c := range []struct{ name, options, task string }{
		{"task", "-n1", "exec " + hog},
		{"child of a task", "-n1", hog + "; true"},
		{"one of two tasks", "-N1 -n2", "[ $SLURM_PROCID = 0 ] && exec " + hog + "; sleep 1; touch survived; exit 3"},
		{"whole step", "-N2 --oom-kill-step", "[ $SLURM_PROCID = 0 ] && exec " + hog + "; sleep 40; touch survived"},
	} {
		for _, launcher := range launchers {
			script := fmt.Sprintf(`%s
job_options='--mem=50 %s' step_options=
echo %s >task
%s >/dev/null 2>&1
job=$(<job)
track $job
await_end $job
echo "srun=$(<code)"
echo "blamed=$(grep -o 'oom_kill events* in StepId=[0-9a-z.]*' log | cut -d. -f2)"
echo "survived=$(ls | grep survived)"
job_fields $job JobState ExitCode DerivedExitCode OOMKillStep
step_record $job 0
`, stepRecordFunctions, c.options, shellQuote("echo $SLURM_JOB_ID >job; "+c.task), launcher.command)
			s.probes = append(s.probes, newProbe(s.name, launcher.name+": "+c.name, script))
		}
	}
	for _, c := range []struct{ name, script string }{
		{"script recovers from its step", "srun " + hog + " || srun true"},
		{"script before a step", hog + "; srun true"},
	} {
		script := fmt.Sprintf(`%s
job=$(submit --mem=50 --wrap %s)
await_end $job
job_fields $job JobState ExitCode DerivedExitCode
step_record $job batch
step_record $job 0
`, stepRecordFunctions, shellQuote(c.script))
		s.probes = append(s.probes, newProbe(s.name, c.name, script))
	}
	return s
}
