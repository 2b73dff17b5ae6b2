package launcher

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"muster/internal/process"
	"muster/noded/shepherd"

	"golang.org/x/sys/unix"
)

// A stopped child is made to set its own limits, as when root lacks CAP_SYS_RESOURCE, and then
// runs normally.
func TestTracee_SetsOwnLimits(t *testing.T) {
	runtime.LockOSThread() // ptrace is per thread
	defer runtime.UnlockOSThread()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	pid, err := syscall.ForkExec("/bin/sh", []string{"sh", "-c", "ulimit -Sn; ulimit -Hn; ulimit -Sc; ulimit -Hc; echo $0"}, &syscall.ProcAttr{
		Env:   []string{"PATH=/usr/bin:/bin"},
		Files: []uintptr{0, w.Fd(), 2},
		Sys:   &syscall.SysProcAttr{Ptrace: true},
	})
	w.Close()
	if err != nil {
		t.Fatal(err)
	}
	if err := process.WaitForStop(pid); err != nil {
		t.Fatal(err)
	}
	var before registers
	if err := getRegisters(pid, &before); err != nil {
		t.Fatal(err)
	}
	var files unix.Rlimit
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &files); err != nil {
		t.Fatal(err)
	}
	p, err := newTracee(pid)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range []shepherd.Limit{{Name: "NOFILE", Resource: unix.RLIMIT_NOFILE, Value: 123}, {Name: "NOFILE", Resource: unix.RLIMIT_NOFILE, Value: 77}, {Name: "CORE", Resource: unix.RLIMIT_CORE, Value: unix.RLIM_INFINITY}} {
		if err := p.setLimit(l); err != nil {
			t.Errorf("%s: %v", l.Name, err)
		}
	}
	if err := p.setLimit(shepherd.Limit{Name: "NONE", Resource: 99, Value: 1}); err != unix.EINVAL {
		t.Errorf("unknown limit: got %v, want EINVAL", err)
	}
	p.restore()
	var after registers
	if err := getRegisters(pid, &after); err != nil {
		t.Fatal(err)
	}
	if before != after {
		t.Errorf("registers were %+v, are %+v", before, after)
	}
	if err := unix.PtraceDetach(pid); err != nil {
		t.Fatal(err)
	}
	out, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	var ws unix.WaitStatus
	if _, err := unix.Wait4(pid, &ws, 0, nil); err != nil || ws.ExitStatus() != 0 {
		t.Errorf("the child ended with %v (%v)", ws, err)
	}
	f := strings.Fields(string(out))
	if len(f) != 5 || f[0] != "77" || f[1] != limitText(files.Max) || f[2] != f[3] || f[4] != "sh" {
		t.Errorf("child printed %q, want soft NOFILE 77, hard NOFILE %s, soft CORE equal to hard, and its name", f, limitText(files.Max))
	}
}

// attackVariable names the PID that the test binary attacks instead of running tests.
const attackVariable = "SHEPHERD_TEST_ATTACK"

func TestMain(m *testing.M) {
	if pid, err := strconv.Atoi(os.Getenv(attackVariable)); err == nil {
		attack(pid)
		return
	}
	os.Exit(m.Run())
}

// attack prints "ready", probes all threads of a process with signal 0 until stdin is closed, and
// prints how many probes were permitted.
func attack(pid int) {
	done := make(chan bool)
	go func() {
		io.Copy(io.Discard, os.Stdin)
		close(done)
	}()
	fmt.Println("ready")
	reached := 0
	for {
		select {
		case <-done:
			fmt.Println(reached)
			return
		default:
		}
		list, _ := os.ReadDir("/proc/" + strconv.Itoa(pid) + "/task")
		for range 200 {
			for _, e := range list {
				tid, _ := strconv.Atoi(e.Name())
				if unix.Tgkill(pid, tid, 0) == nil {
					reached++
				}
			}
		}
	}
}

// A user cannot signal any shepherd thread while it launches that user's jobs with limits.
func TestLaunch_UserCannotSignalShepherd(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root to run jobs as another user")
	}
	c, _ := serve(t)
	self, err := os.Open("/proc/self/exe") // the other user may not have access to its path
	if err != nil {
		t.Fatal(err)
	}
	defer self.Close()
	cmd := exec.Command("/proc/self/fd/3")
	cmd.ExtraFiles = []*os.File{self}
	cmd.Dir = "/"
	cmd.Env = []string{attackVariable + "=" + strconv.Itoa(os.Getpid())}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	out := bufio.NewReader(pipe)
	if line, err := out.ReadString('\n'); err != nil || line != "ready\n" {
		t.Fatalf("attacker printed %q (%v)", line, err)
	}
	for id := uint32(1); id <= 50; id++ {
		s := newSpec("/", id, "true")
		s.UID = 65534
		s.GID = 65534
		s.Stdout = "/dev/null"
		for i := range 50 { // many limits widen the attack window
			s.Limits = append(s.Limits, shepherd.Limit{Name: "NOFILE", Resource: unix.RLIMIT_NOFILE, Value: uint64(100 + i)})
		}
		c.Launch(s)
		waitExit(t, c, id)
	}
	in.Close()
	if line, err := out.ReadString('\n'); err != nil || line != "0\n" {
		t.Errorf("permitted signals to the shepherd = %q (%v), want 0", line, err)
	}
}
