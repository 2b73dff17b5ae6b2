package launcher

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// A login that constantly receives signals, as sshd does from its children, is still moved into a
// mount namespace and keeps running.
func TestMoveToNamespace_UnderSignals(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	login := exec.Command("sh", "-c", "trap : USR1; echo up; while :; do :; done")
	out, err := login.StdoutPipe()
	if err == nil {
		err = login.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	pid := login.Process.Pid
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	stop := make(chan struct{})
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			default:
				unix.Kill(pid, unix.SIGUSR1)
			}
		}
	}()
	moved := make(chan error)
	go func() { moved <- moveRepeatedly(pid) }()
	if err := <-moved; err != nil {
		t.Error(err)
	}
	close(stop)
	<-stopped
	login.Process.Kill()
	if err := login.Wait(); err == nil || err.Error() != "signal: killed" {
		t.Errorf("login exited before it was killed: %v", err)
	}
}

// moveRepeatedly moves a process through a series of new mount namespaces. It locks the calling
// goroutine to its thread, which exits with it.
func moveRepeatedly(pid int) error {
	runtime.LockOSThread()
	for n := range 300 {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return err
		}
		current, err := openCurrentViews(true)
		if err != nil {
			return err
		}
		err = moveToNamespace(pid, current)
		current.close()
		if err != nil {
			return fmt.Errorf("move %d: %w", n, err)
		}
		got, err1 := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", pid))
		want, err2 := os.Readlink("/proc/thread-self/ns/mnt")
		if got != want {
			return fmt.Errorf("after move %d it is in %s %v, want %s %v", n, got, err1, want, err2)
		}
	}
	return nil
}
