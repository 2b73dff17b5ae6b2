package procs

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Root in a container lacks CAP_SYS_PTRACE.
func TestInspect_SeesOtherUsersWithoutPtrace(t *testing.T) {
	cmd := exec.Command("bash", "-c", "trap : USR1; echo; read")
	if os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer in.Close()
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatal(err)
	}

	runtime.LockOSThread() // never unlocked, so that the thread ends with the test
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	err := unix.Capget(&header, &sets[0])
	sets[0].Effective &^= 1 << unix.CAP_SYS_PTRACE
	if err := errors.Join(err, unix.Capset(&header, &sets[0])); err != nil {
		t.Fatal(err)
	}
	got := Inspect([]int{cmd.Process.Pid})
	if len(got) != 1 || got[0].Executable != "bash" || got[0].Parent != os.Getpid() || got[0].IsFork ||
		!got[0].Caught.Has(unix.SIGUSR1) || got[0].Caught.Has(unix.SIGUSR2) {
		t.Errorf("got %+v, want a child bash that catches SIGUSR1", got)
	}
}
