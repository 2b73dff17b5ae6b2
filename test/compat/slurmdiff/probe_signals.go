package slurmdiff

import (
	_ "embed"
	"fmt"
	"regexp"
	"strings"
)

//go:embed testdata/signals.sh
var signalLibrary string

// signalSuite counts the signals that each process of a job receives on each route, with the
// default settings. The observers are the batch script, its child, a child in another session, one
// task on each node and their children.
//
// Verifies: scancel option signal batch full interactive verbose
// Verifies: sbatch option signal
// Verifies: srun option time
// Verifies: scontrol verb suspend resume requeue
func signalSuite() probeSuite {
	s := newSignalSuite("signals", `^(scancel -s USR1 (-f |-b -f )?JOB(\.0)?|kill -USR1 srun|self-requeue|scancel messages)$`)
	s.probes = append(s.probes, newProbe(s.name, "self-requeue", `
job=$(submit -o out --wrap 'trap "echo told" TERM; scontrol requeue $SLURM_JOB_ID; echo "requeue=$?" >result')
await test -s result
cat result
`), newProbe(s.name, "scancel messages", `
job=$(submit -o out -J name --wrap "srun sh -c 'touch up; exec sleep 300'")
await test -e up
try() {
	echo n | scancel "$@" >text 2>&1
	echo "${*//$job/JOB}=$? $(sed "s/$job/JOB/g" text | grep -E 'Cancel|Signal|Terminating|error')"
}
try -i $job
try -i $job.0
for flags in '' -b -f '-b -f'; do
	try -v -s URG $flags $job
	try -v -s URG $flags $job.0
done
try -v -s KILL $job.0
await_end $job
try -i $job
try -i $job.0
job=$(submit -H --wrap true)
try -v -f $job
`))
	return s
}

// signalSettingsSuite is like signalSuite with SignalChildrenProcesses=yes and
// PreemptParameters=send_user_signal.
func signalSettingsSuite() probeSuite {
	return newSignalSuite("signalsettings", `^scancel -s USR1 (-b )?JOB$`)
}

// newSignalSuite returns a suite with a probe for each route. Those that match quick wait for no
// timer.
func newSignalSuite(name, quick string) probeSuite {
	s := probeSuite{name: name, workers: 8, quick: regexp.MustCompile(quick)}
	for _, routes := range [][]signalRoute{timeLimitRoutes(), preemptionRoutes(), scancelRoutes(), srunRoutes(), controlRoutes()} {
		for _, r := range routes {
			probe := newProbe(name, r.name, signalLibrary+r.script)
			probe.Root = r.root
			s.probes = append(s.probes, probe)
		}
	}
	return s
}

// signalRoute is a script that starts the observers, has them signaled and reports the result.
type signalRoute struct {
	name, script string
	root         bool
}

const (
	// observeTwoNodes starts a job with one step, and observeTwoSteps a job with two.
	observeTwoNodes = "observe_job 7 -N2\n"
	observeTwoSteps = "second_step=yes observe_job 9 -N2\n"
	// reportEnd reports on a job that is ending.
	reportEnd = "await_exit\nreport end\n"
)

// reportSignal returns the commands that report on a signal that ends no process.
func reportSignal(name string) string {
	return "await_signal " + name + "\nreport signal\nreport_halted signal\n"
}

// scancelRoutes covers each combination of flags. Record "scancel -s USR1 ... JOB.0" with no job
// pending: Slurm's scancel signals a step twice if any later job in the queue is pending.
func scancelRoutes() []signalRoute {
	var routes []signalRoute
	add := func(start, args, report string) {
		command := strings.Join(strings.Fields("scancel "+args), " ")
		routes = append(routes, signalRoute{name: command, script: start + strings.ReplaceAll(command, "JOB", "$job") + "\n" + report})
	}
	const reportStepEnd = "await_exit task0 task1 task0_child task1_child\nreport end\nreport_halted end\n"
	const reportState = "await_end $job\njob_fields $job JobState\n"
	for _, flags := range []string{"", "-b", "-f", "-b -f"} {
		add(observeTwoSteps, "-s USR1 "+flags+" JOB", reportSignal("USR1"))
		add(observeTwoSteps, "-s USR1 "+flags+" JOB.0", reportSignal("USR1"))
		add(observeTwoNodes, "-s KILL "+flags+" JOB", reportEnd+reportState)
		add(observeTwoNodes, flags+" JOB", reportEnd+reportState)
	}
	for _, args := range []string{"JOB.0", "-s KILL JOB.0", "-b JOB.0"} {
		add(observeTwoSteps, args, reportStepEnd)
	}
	add(observeTwoNodes, "-s TERM JOB", reportSignal("TERM"))
	add(observeTwoNodes, "-s TERM -b JOB", reportSignal("TERM"))
	add(observeTwoNodes, "-s TERM -f JOB", reportStepEnd)
	add(observeTwoNodes, "-s CONT JOB", reportSignal("CONT"))
	add(observeTwoNodes, "-s STOP JOB", "sleep 3\nreport_halted stop\nscancel -s CONT $job\nawait_signal CONT\nreport_halted continue\n")
	return append(routes, signalRoute{name: "scancel without a batch script", script: `
job=$(salloc --no-shell 2>&1 | sed -n 's/.*Granted job allocation //p')
track $job
srun --jobid=$job perl observe task >out 2>&1 &
await started 2
scancel -s USR1 -f $job
echo "full=$?"
scancel -s USR1 -b $job
echo "batch=$?"
scancel -s USR2 $job
` + reportSignal("USR2") + "scancel $job\n" + reportEnd})
}

func srunRoutes() []signalRoute {
	var routes []signalRoute
	for _, name := range []string{"USR1", "USR2"} {
		routes = append(routes, signalRoute{name: "kill -" + name + " srun", script: observeTwoNodes + "kill -" + name + " $(<srun)\n" + reportSignal(name)})
	}
	for _, name := range []string{"TERM", "HUP", "QUIT"} {
		routes = append(routes, signalRoute{name: "kill -" + name + " srun", script: observeTwoNodes + "kill -" + name + " $(<srun)\nawait_exit task0 task1\nreport end\n"})
	}
	return append(routes, signalRoute{name: "kill -INT srun --disable-status", script: "SLURM_DISABLE_STATUS=1 " + observeTwoNodes + "kill -INT $(<srun)\n" + reportSignal("INT")})
}

func timeLimitRoutes() []signalRoute {
	routes := []signalRoute{
		{name: "time limit", script: "observe_job 7 -N2 -t1\nsleep 55\nawait_exit\nreport_names end\nreport_messages JOB\n"},
		{name: "step time limit", script: `
job=$(submit -o out -N2 --wrap 'srun -t1 perl observe task%t')
await started 4
sleep 55
` + reportEnd + "await_end $job\nreport_messages STEP\n"},
	}
	for _, prefix := range []string{"", "B:", "R:", "RB:"} {
		option := "--signal=" + prefix + "USR1@180"
		routes = append(routes, signalRoute{name: option, script: "observe_job 7 -N2 -t10 " + option + "\nscontrol update job=$job timelimit=3\n" + reportSignal("USR1")})
	}
	return routes
}

// preemptionRoutes gives each probe a node of its own.
func preemptionRoutes() []signalRoute {
	const preempt = "submit -o /dev/null -p high -w $node -c8 --wrap true >/dev/null\n"
	const reportPreemption = "await_exit\nreport_names end\nreport_messages JOB\n"
	const reportGrace = "await_signal CONT\nreport grace\nreport_halted grace\n" + reportPreemption
	const observe = "observe_job 5 -w $node "
	return []signalRoute{
		{name: "preemption", script: "node=n3\n" + observe + "-p low --signal=USR1@10\n" + preempt + reportPreemption},
		{name: "preemption with grace time", script: "node=n4\n" + observe + "-p grace\n" + preempt + reportGrace},
		{name: "preemption with grace time and --signal", script: "node=n5\n" + observe + "-p grace --signal=USR1@10\n" + preempt + reportGrace},
		{name: "preemption with grace time and --signal=B:", script: "node=n6\n" + observe + "-p grace --signal=B:USR1@10\n" + preempt + reportGrace},
		{name: "preemption by a reservation", root: true, script: fmt.Sprintf(`node=n7
scontrol create reservation=lender start=now duration=60 nodes=$node users=%s maxstartdelay=5 >/dev/null
%s-p low --signal=R:USR1@15
submit -o /dev/null -p low --reservation=lender -c8 --wrap true >/dev/null
`, userName, observe) + reportGrace},
	}
}

func controlRoutes() []signalRoute {
	return []signalRoute{
		{name: "requeue", script: observeTwoNodes + "scontrol requeue $job\n" + reportEnd + "report_messages JOB\n"},
		{name: "suspend", root: true, script: observeTwoNodes + `scontrol suspend $job
await_signal TSTP
sleep 3
report suspend
report_halted suspend
scontrol resume $job
` + reportSignal("CONT")},
		{name: "end of the script", script: `
job=$(submit -o out -N2 --wrap 'perl observe background & srun perl observe task%t & until [ -e go ]; do sleep 0.1; done')
await started 6
touch go
` + reportEnd},
		{name: "scancel of a script without a trap", script: `
job=$(submit -o out --wrap 'perl observe foreground; touch continued')
await started 2
scancel $job
await_end $job
echo "continued=$(compgen -G continued)"
`},
	}
}
