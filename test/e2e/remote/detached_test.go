package remote

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// worker writes its PID to the file $1, and then keeps printing, and running the script $1.do whenever that appears.
const worker = `#!/bin/sh
cd "${0%/*}"
echo $$ >$1
while echo working; do
	if [ -e $1.do ]; then sh $1.do >$1.out 2>&1; rm $1.do; fi
	sleep 0.1
done
`

func (sh shell) await(condition string) {
	sh.t.Helper()
	poll.Until(sh.t, condition, func() bool { return sh.command(condition).Run() == nil })
}

// ask returns the output of a script that a worker has run.
func (sh shell) ask(name, script string) string {
	sh.t.Helper()
	sh.write(name+".new", script)
	sh.run("cp " + name + ".new next; mv next " + name + ".do")
	sh.await("test ! -e " + name + ".do")
	return sh.run("cat " + name + ".out")
}

// awaitDeath waits until a worker is gone or a zombie.
func (sh shell) awaitDeath(name string) {
	sh.t.Helper()
	sh.await("pid=$(cat " + name + "); ! grep -qs . /proc/$pid/cmdline")
}

func TestDetachedProcesses_LastUntilTheJobEnds(t *testing.T) {
	t.Parallel()
	sh := newShell(t, cluster.OrdinaryUser(t))
	sh.write("worker", worker)
	id := sh.run("sbatch --parsable -J train -N2 --wrap 'touch started; until test -e finish; do sleep 0.1; done'")
	sh.await("test -e started")

	// Killing a connection's step spares what has detached, and its node does not take that for an unkillable process.
	killed := sh.start("muster ssh train 'nohup worker survivor >/dev/null & exec worker victim'")
	sh.await("test -s survivor -a -s victim")
	sh.run("scancel -s KILL " + id + ".0")
	killed.expectStatus(255)
	sh.awaitDeath("victim")

	interrupted := sh.start("muster ssh train 'worker foreground >/dev/null; true'")
	sh.await("test -s foreground")
	interrupted.cmd.Process.Signal(os.Interrupt)
	sh.awaitDeath("foreground")

	sh.expect("muster ssh train 'nohup worker redirected >log 2>&1 &' 2>&1", "")
	sh.expect("muster ssh train 'nohup worker chatty &' 2>&1 | grep -c 'redirect it'", "1")
	sh.run("muster ssh -t train 'nohup worker terminal & until test -s terminal; do sleep 0.1; done'")
	sh.run("muster ssh -w n2 train 'setsid -f env -i $PWD/worker anonymous >/dev/null 2>&1'")
	sh.ask("survivor", "sleep 4") // outlasts unkillable_step_timeout
	sh.expect("sinfo -h -R; squeue -h -s -o %j | grep muster-ssh || true", "")

	for _, node := range []string{"noded/n1", "noded/n2"} {
		sh.cluster.Kill(node)
		sh.cluster.Start(node)
	}
	workers := []string{"survivor", "redirected", "chatty", "terminal", "anonymous"}
	for _, name := range workers {
		sh.ask(name, "true")
	}
	sh.run("touch finish")
	sh.await(`test -z "$(squeue -h)"`)
	sh.expect("sacct -nXP -o state -j "+id, "COMPLETED")
	for _, name := range workers {
		sh.awaitDeath(name)
	}
}

func TestTmux_HasOneServerInEachJob(t *testing.T) {
	if _, err := exec.LookPath("tmux"); err != nil {
		t.Skip("tmux is not installed; make test-full installs it as root")
	}
	t.Parallel()
	sh := newShell(t, cluster.OrdinaryUser(t))
	sh.write("worker", worker)
	for _, name := range []string{"first", "second"} {
		sh.startServer(name, "-w n1 --gpus=1 --mem=200")
		sh.run("muster ssh " + name + " tmux new -d -s " + name + " $PWD/worker " + name)
	}
	sh.cluster.Kill("noded/n1")
	sh.cluster.Start("noded/n1")
	sh.write("confinement", `sed 's,/step_.*,,' /proc/self/cgroup; echo $CUDA_VISIBLE_DEVICES
		for gpu in $(find `+sh.cluster.Dir+` -type c 2>/dev/null | sort); do head -c0 $gpu 2>&1; done; true`)
	for _, name := range []string{"first", "second"} {
		sh.expect("muster ssh "+name+" tmux ls | cut -d: -f1", name)
		attached := sh.start("env TERM=xterm muster ssh -t " + name + " tmux attach")
		attached.await("working")
		attached.cmd.Process.Kill()
		confinement := sh.ask(name, "sh confinement")
		sh.expect("muster ssh "+name+" sh confinement", confinement)
	}

	dir := sh.run("muster ssh first printenv TMUX_TMPDIR")
	sh.run("muster ssh first 'tmux display -p \"#{pid}\"' >server; scancel -n first")
	sh.awaitDeath("first")
	sh.awaitDeath("server")
	sh.await("test ! -e " + dir)

	const hog = "head -c 600M /dev/zero | (cat; sleep 5) | tail >/dev/null"
	if strings.Contains(sh.ask("second", "cat /proc/self/cgroup"), "/step_extern") {
		if got := sh.ask("second", hog+"; echo $?"); !strings.HasSuffix(got, "137") {
			t.Errorf("a process above the job's memory was not killed: %s", got)
		}
	} else { // without cgroups, the node kills the whole job
		sh.write("second.do", hog)
		sh.await("sacct -nXP -o state --name second | grep OUT_OF_MEMORY")
	}
}
