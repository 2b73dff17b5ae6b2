package launcher

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"

	"muster/noded/shepherd"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// attackVariable names the PID that the test binary attacks instead of running tests.
const attackVariable = "SHEPHERD_TEST_ATTACK"

func TestMain(m *testing.M) {
	if pid, err := strconv.Atoi(os.Getenv(attackVariable)); err == nil {
		attack(pid)
		return
	}
	if len(os.Args) > 1 && os.Args[1] == shepherd.TaskPrologCommand {
		syscall.Exit(TaskPrologMain(os.Args[2:])) // with -cover, os.Exit would add a warning to the output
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

// A FUSE mount without allow_other is closed to other users by their process's IDs, whatever the modes of its files are.
func TestLaunch_OpensNothingInRootsPrivateMount(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root to run jobs as another user")
	}
	c, _ := serve(t)
	dir, err := os.MkdirTemp("", "private") // the parent of t.TempDir is closed to the user
	if err != nil {
		t.Fatal(err)
	}
	defer os.Remove(dir)
	backing := t.TempDir()
	root, err := fs.NewLoopbackRoot(backing)
	if err != nil {
		t.Fatal(err)
	}
	mount, err := fs.Mount(dir, root, &fs.Options{MountOptions: fuse.MountOptions{DirectMountStrict: true}})
	if err != nil {
		t.Skipf("needs FUSE: %v", err)
	}
	defer mount.Unmount()
	s := newSpec("/", 1, "true")
	s.UID = 65534
	s.GID = 65534
	s.Stdout = dir + "/planted"
	c.Launch(s)
	for {
		e, err := c.Next()
		if err != nil {
			t.Fatal(err)
		}
		if e.Exited != nil || e.Failed != nil && e.Failed.Fault != shepherd.FaultOutput {
			t.Fatalf("got exit %+v and failure %+v, want a failure to open the output", e.Exited, e.Failed)
		}
		if e.Failed != nil {
			break
		}
	}
	if files, err := os.ReadDir(backing); err != nil || len(files) > 0 {
		t.Errorf("the mount contains %v (%v), want nothing", files, err)
	}
}
