package setup

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/test/framework/poll"
)

// upInContainer runs muster up as the first process of a new PID namespace, below the given wrapper command.
func (f *fleet) upInContainer(h *host, wrapper string, extra ...string) *upProcess {
	if os.Geteuid() != 0 {
		f.t.Skip("PID namespaces need root")
	}
	f.t.Cleanup(func() { os.Remove(h.path("noded/shepherd.pid")) }) // the number means another process out here
	return f.start(h, extra, func(args []string) *exec.Cmd {
		cmd := exec.Command("sh", append([]string{"-c", `mount -t proc proc /proc && exec ` + wrapper + ` "$@"`, "sh"}, args...)...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS}
		return cmd
	})
}

// awaitOutput waits until a command prints text.
func (h *host) awaitOutput(text, program string, args ...string) {
	h.t.Helper()
	poll.UntilWithin(h.t, patience, program+" prints "+text, func() bool {
		out, _ := h.try(program, args...)
		return strings.Contains(out, text)
	})
}

func TestUp_StoppedContainerWarnsItsJobAndIsReplaced(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1)
	c1 := f.upNew("c1", "--create").ready()
	n1 := f.upInContainer(newHost(t, "n1"), "", "--grace", "1m").ready()
	c1.run("sbatch", "--mem=50", "--checkpoint-signal=B:USR1", "-o", "out", "--wrap",
		`trap 'cat $MUSTER_CHECKPOINT_FILE; until test -e saved; do sleep 0.1; done; exit 0' USR1
		(true &); echo attempt ${SLURM_RESTART_COUNT:-0}; until test -e saved; do sleep 0.1; done`)
	poll.UntilWithin(t, patience, "the job starts", func() bool { out, _ := os.ReadFile(c1.path("out")); return len(out) > 0 })

	must(t, n1.cmd.Process.Signal(syscall.SIGTERM))
	poll.UntilWithin(t, patience, "the warning", func() bool { return strings.Contains(c1.read("out"), `{"reason":"drain","deadline":`) })
	wantContains(t, c1.run("sinfo", "-h", "-R", "-o", "%T %E"), "draining Node is being stopped")
	must(t, os.WriteFile(c1.path("saved"), nil, 0o644))
	<-n1.done
	if !n1.cmd.ProcessState.Success() {
		t.Errorf("muster up: %v", n1.cmd.ProcessState)
	}
	wantContains(t, c1.run("sinfo", "-h", "-R", "-o", "%T %E"), "down* Node was stopped")
	wantContains(t, c1.run("squeue", "-h", "-o", "%T"), "PENDING")
	c1.awaitOutput("the node was stopped", "muster", "why", "1")

	f.upInContainer(newHost(t, "n1"), "").ready()
	c1.awaitOutput("COMPLETED", "sacct", "-X", "-n", "-o", "state")
	wantContains(t, c1.read("out"), "attempt 1")
}

func TestUp_ContainerEndsTheJobsThatStay(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1)
	c1 := f.upNew("c1", "--create").ready()
	const withoutSysAdmin = "setpriv --bounding-set=-all,+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap,+sys_chroot"
	n1 := f.upInContainer(newHost(t, "n1"), withoutSysAdmin, "--grace", "1s").ready()
	c1.run("sbatch", "--mem=50", "--wrap", "touch ran${SLURM_RESTART_COUNT:-0}; sleep 600")
	awaitAttempt := func(file string) {
		poll.UntilWithin(t, patience, file, func() bool { _, err := os.Stat(c1.path(file)); return err == nil })
	}
	awaitAttempt("ran0")

	// The same container starts again after a kill.
	must(t, n1.cmd.Process.Kill())
	<-n1.done
	n1 = f.upInContainer(n1.host, "", "--grace", "1s").ready()
	awaitAttempt("ran1")
	wantContains(t, c1.run("muster", "incidents"), "reboot")

	c1.run("scontrol", "update", "nodename=n1", "state=drain", "reason=cable")
	n1.terminate()
	wantContains(t, c1.run("squeue", "-h", "-o", "%T"), "PENDING")
	wantContains(t, c1.run("muster", "incidents"), "node_stop")
	n1 = f.upInContainer(newHost(t, "n1"), "", "--grace", "1s").ready()
	wantContains(t, c1.run("sinfo", "-h", "-R", "-o", "%T %E"), "drained cable")
	c1.run("scontrol", "update", "nodename=n1", "state=resume")
	awaitAttempt("ran2")
	c1.awaitOutput("n1 was stopped", "muster", "why", "1")

	c1.terminate()
	start := time.Now()
	n1.terminate()
	if took := time.Since(start); took > 11*time.Second {
		t.Errorf("without controllers, the node took %v to stop", took)
	}
	wantContains(t, n1.log(), "no leader has learned")
}
