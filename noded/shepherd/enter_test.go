package shepherd

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// TestMoveWhileSignalsCome: a login that gets signals all the time, as sshd hears of its
// children, is moved to a mount name space all the same, and goes on.
func TestMoveWhileSignalsCome(t *testing.T) {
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
	go func() { moved <- moveOften(pid) }()
	if err := <-moved; err != nil {
		t.Error(err)
	}
	close(stop)
	<-stopped
	login.Process.Kill()
	if err := login.Wait(); err == nil || err.Error() != "signal: killed" {
		t.Errorf("the login ended by itself: %v", err)
	}
}

// moveOften moves a process to new mount name spaces, one after the other. The calling
// goroutine's thread ends with it.
func moveOften(pid int) error {
	runtime.LockOSThread()
	for n := range 300 {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return err
		}
		space, err := ownSpace()
		if err != nil {
			return err
		}
		err = moveTo(pid, space)
		unix.Close(space)
		if err != nil {
			return fmt.Errorf("move %d: %w", n, err)
		}
		its, err1 := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", pid))
		want, err2 := os.Readlink("/proc/thread-self/ns/mnt")
		if its != want {
			return fmt.Errorf("after move %d it is in %s %v, want %s %v", n, its, err1, want, err2)
		}
	}
	return nil
}
