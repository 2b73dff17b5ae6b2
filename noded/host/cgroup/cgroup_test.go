package cgroup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/opencontainers/cgroups"
	devices "github.com/opencontainers/cgroups/devices/config"
	"golang.org/x/sys/unix"
)

// workVariable makes the test binary run a workload instead of the tests, so that they need no
// other program.
const workVariable = "CGROUP_TEST_WORK"

func TestMain(m *testing.M) {
	if workload := os.Getenv(workVariable); workload != "" {
		in := bufio.NewReader(os.Stdin)
		in.ReadString('\n') // wait until the test has moved us into the cgroups
		fmt.Println(work(strings.Fields(workload)))
		in.ReadString('\n') // wait until the test has inspected us
		return
	}
	os.Exit(m.Run())
}

// unusedMajor is a device major number that no driver uses.
const unusedMajor = 4000

// work runs a workload and returns its result.
func work(workload []string) string {
	switch workload[0] {
	case "memory": // touch the given number of MB
		mb, _ := strconv.Atoi(workload[1])
		b := make([]byte, mb<<20)
		for i := 0; i < len(b); i += 4096 {
			b[i] = 1
		}
		return fmt.Sprint("touched ", len(b)>>20)
	case "open":
		f, err := os.OpenFile(workload[1], os.O_RDWR, 0)
		if err != nil {
			return errors.Unwrap(err).Error()
		}
		f.Close()
		return "opened"
	case "cpus":
		var set unix.CPUSet
		if err := unix.SchedGetaffinity(0, &set); err != nil {
			return err.Error()
		}
		var list []string
		for i := range 1024 {
			if set.IsSet(i) {
				list = append(list, strconv.Itoa(i))
			}
		}
		return strings.Join(list, ",")
	case "spin":
		fmt.Println("spinning")
		var ru syscall.Rusage
		for ru.Utime.Nano()+ru.Stime.Nano() < 200e6 { // CPU time, so machine load does not matter
			if err := syscall.Getrusage(syscall.RUSAGE_SELF, &ru); err != nil {
				return err.Error()
			}
		}
		return "spun"
	}
	fmt.Println("asleep")
	time.Sleep(time.Hour)
	return ""
}

// openTree creates a tree for one test.
func openTree(t *testing.T) *Tree {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root for cgroups")
	}
	tree, err := Open("", "muster_test_"+strconv.Itoa(os.Getpid())+"_"+t.Name(), nil)
	if err != nil {
		t.Skipf("needs cgroups: %v", err)
	}
	t.Cleanup(func() {
		tree.Close()
		for _, line := range tree.BaseDirs() {
			kind, dir, _ := strings.Cut(line, " ")
			if kind == "daemon" {
				_ = write(filepath.Join(filepath.Dir(dir), "cgroup.procs"), "0")
				unix.Rmdir(dir)
			} else if cgroups.PathExists(dir) {
				t.Errorf("%s is still there", dir)
			}
		}
	})
	return tree
}

// createGroup creates a group that is removed when the test ends.
func createGroup(t *testing.T, tree *Tree, name string, l Limits) *Group {
	t.Helper()
	g, err := tree.Create(name, l)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := errors.Join(g.Kill(ctx), g.Remove()); err != nil {
			t.Error(err)
		}
	})
	return g
}

// member is a test process in a group.
type member struct {
	cmd *exec.Cmd
	in  io.Closer
	out *bufio.Reader
}

// join starts a workload in a group, or the given program if there is one.
func join(t *testing.T, g *Group, workload string, program ...string) *member {
	t.Helper()
	return joinAt(t, g.V1Dirs(), g.V2Dir(), workload, program...)
}

// joinAt is like join for explicit v1 and v2 directories.
func joinAt(t *testing.T, v1Dirs []string, v2Dir, workload string, program ...string) *member {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self)
	if len(program) > 0 {
		cmd = exec.Command(program[0], program[1:]...)
	}
	cmd.Env = append(os.Environ(), workVariable+"="+workload)
	if v2Dir != "" {
		fd, err := unix.Open(v2Dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(fd)
		cmd.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: fd}
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for _, dir := range v1Dirs {
		if err := write(filepath.Join(dir, "cgroup.procs"), strconv.Itoa(cmd.Process.Pid)); err != nil {
			t.Fatal(err)
		}
	}
	fmt.Fprintln(in, "go")
	return &member{cmd, in, bufio.NewReader(out)}
}

// readLine returns the process's next line of output, or "" once it has exited.
func (m *member) readLine() string {
	s, _ := m.out.ReadString('\n')
	return strings.TrimSpace(s)
}

// wait lets the process exit and returns the signal that killed it, or 0.
func (m *member) wait() syscall.Signal {
	m.in.Close()
	m.cmd.Wait()
	if ws := m.cmd.ProcessState.Sys().(syscall.WaitStatus); ws.Signaled() {
		return ws.Signal()
	}
	return 0
}

func TestMemoryLimitKills(t *testing.T) {
	g := createGroup(t, openTree(t), "job", Limits{MemoryMB: 256}) // the race detector multiplies memory use
	m := join(t, g, "memory 30")
	if got := m.readLine(); got != "touched 30" || m.wait() != 0 {
		t.Errorf("below the limit: %q", got)
	}
	if n := g.FinalStats().OOMKills; n != 0 {
		t.Errorf("OOMKills = %d below the limit, want 0", n)
	}
	m = join(t, g, "memory 600")
	if got, sig := m.readLine(), m.wait(); got != "" || sig != syscall.SIGKILL {
		t.Errorf("above the limit: %q, %v", got, sig)
	}
	if n := g.FinalStats().OOMKills; n == 0 {
		t.Error("OOMKills = 0 after an OOM kill")
	}
}

func TestForkBombStopsAtTheLimit(t *testing.T) {
	g := createGroup(t, openTree(t), "job", Limits{PIDs: 12})
	m := join(t, g, "-", "/bin/sh", "-c", `read go; i=0; while [ $i -lt 100 ]; do sleep 1000 & i=$((i+1)); done; echo all`)
	for line := m.readLine(); line != ""; line = m.readLine() {
		if line == "all" {
			t.Fatal("all 100 processes were created")
		}
		if strings.Contains(line, "fork") {
			break
		}
	}
	pids, err := g.PIDs()
	if err != nil || len(pids) > 12 || len(pids) < 10 {
		t.Errorf("%d processes (%v), want 10 to 12", len(pids), err)
	}
	killGroup(t, g)
	m.wait()
}

// killGroup kills all processes in a group.
func killGroup(t *testing.T, g *Group) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := g.Kill(ctx); err != nil {
		t.Error(err)
	}
}

func TestLimits_CPUs(t *testing.T) {
	if runtime.NumCPU() < 2 {
		t.Skip("needs two CPUs")
	}
	g := createGroup(t, openTree(t), "job", Limits{CPUs: "1"})
	m := join(t, g, "cpus")
	if got := m.readLine(); got != "1" {
		t.Errorf("may run on %q, want CPU 1", got)
	}
	m.wait()
}

// The test creates device files without a driver, so opening an allowed one gives ENXIO and a
// denied one EPERM.
func TestDevices_DeniedToJob(t *testing.T) {
	tree := openTree(t)
	if err := tree.DeviceRulesError(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	var files []string
	for i := range 3 {
		name := filepath.Join(dir, strconv.Itoa(i))
		if err := unix.Mknod(name, unix.S_IFCHR|0o600, int(unix.Mkdev(unusedMajor, uint32(i)))); err != nil {
			t.Fatal(err)
		}
		files = append(files, name)
	}
	g := createGroup(t, tree, "job", Limits{DeniedDevices: []string{files[0], files[2], "/no/such/file", dir}})
	for i, want := range []unix.Errno{unix.EPERM, unix.ENXIO, unix.EPERM} {
		m := join(t, g, "open "+files[i])
		if got := m.readLine(); got != want.Error() {
			t.Errorf("device %d: %q, want %q", i, got, want)
		}
		m.wait()
	}
	m := join(t, g, "open /dev/null")
	if got := m.readLine(); got != "opened" {
		t.Errorf("/dev/null: %q", got)
	}
	m.wait()
}

// A step can be denied devices that its job may open.
func TestDevices_DeniedToStep(t *testing.T) {
	tree := openTree(t)
	if err := tree.DeviceRulesError(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	files := make([]string, 2)
	for i := range files {
		files[i] = filepath.Join(dir, strconv.Itoa(i))
		if err := unix.Mknod(files[i], unix.S_IFCHR|0o600, int(unix.Mkdev(unusedMajor, uint32(i)))); err != nil {
			t.Fatal(err)
		}
	}
	job := createJob(t, tree, Limits{HasDevices: true})
	for range 2 { // the second round simulates a restarted noded
		part, err := job.CreateStepGroup("0", 0, files[1:])
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []unix.Errno{unix.ENXIO, unix.EPERM} {
			m := join(t, &part.Group, "open "+files[i])
			if got := m.readLine(); got != want.Error() {
				t.Errorf("device %d: %q, want %q", i, got, want)
			}
			m.wait()
		}
	}
	m := joinAt(t, job.V1Dirs(), job.V2Dir(), "open "+files[1])
	if got := m.readLine(); got != unix.ENXIO.Error() {
		t.Errorf("the job itself: %q", got)
	}
	m.wait()
}

// A task can be denied devices that the other processes of its step may open.
func TestDevices_DeniedToTask(t *testing.T) {
	tree := openTree(t)
	if err := tree.DeviceRulesError(); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "device")
	if err := unix.Mknod(file, unix.S_IFCHR|0o600, int(unix.Mkdev(unusedMajor, 0))); err != nil {
		t.Fatal(err)
	}
	job := createJob(t, tree, Limits{HasDevices: true})
	part, err := job.CreateStepGroup("0", 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second round simulates a restarted noded
		task, err := part.CreateTaskGroup("0", []string{file})
		if err != nil {
			t.Fatal(err)
		}
		m := joinAt(t, task.V1Dirs(), task.V2Dir(), "open "+file)
		if got := m.readLine(); got != unix.EPERM.Error() {
			t.Errorf("the task: %q, want %q", got, unix.EPERM)
		}
		if pids, err := part.PIDs(); err != nil || len(pids) != 1 {
			t.Errorf("step has processes %v, %v; want only the task's", pids, err)
		}
		m.wait()
	}
	other, err := part.CreateTaskGroup("1", nil)
	if err != nil {
		t.Fatal(err)
	}
	m := joinAt(t, other.V1Dirs(), other.V2Dir(), "open "+file)
	if got := m.readLine(); got != unix.ENXIO.Error() {
		t.Errorf("another task: %q, want %q", got, unix.ENXIO)
	}
	m.wait()
	if err := part.Remove(); err != nil {
		t.Error(err)
	}
}

// v2 device rules work in any v2 hierarchy, whichever controllers it has.
func TestSetDeviceRulesV2(t *testing.T) {
	tree := openTree(t)
	if tree.v2 == "" {
		t.Skip("needs a cgroup v2 hierarchy")
	}
	g := createGroup(t, tree, "job", Limits{})
	dir := t.TempDir()
	name := filepath.Join(dir, "d")
	if err := unix.Mknod(name, unix.S_IFCHR|0o600, int(unix.Mkdev(unusedMajor, 7))); err != nil {
		t.Fatal(err)
	}
	if err := setDeviceRulesV2(g.v2, []*devices.Rule{denyRule(devices.BlockDevice, unusedMajor, 7), denyRule(devices.CharDevice, unusedMajor+1, 7), denyRule(devices.CharDevice, unusedMajor, 6)}); err != nil {
		t.Fatal(err)
	}
	m := join(t, g, "open "+name)
	if got := m.readLine(); got != unix.ENXIO.Error() {
		t.Errorf("with rules for other devices: %q", got)
	}
	m.wait()
	if err := setDeviceRulesV2(g.v2, denyRules([]string{name})); err != nil {
		t.Fatal(err)
	}
	m = join(t, g, "open "+name)
	if got := m.readLine(); got != unix.EPERM.Error() {
		t.Errorf("with a rule for this device: %q", got)
	}
	m.wait()
}

func TestFreezeAndKill(t *testing.T) {
	g := createGroup(t, openTree(t), "job", Limits{MemoryMB: 100, PIDs: 100})
	m := join(t, g, "sleep")
	if m.readLine() != "asleep" {
		t.Fatal("sleep workload did not start")
	}
	if pids, err := g.PIDs(); err != nil || !slices.Equal(pids, []int{m.cmd.Process.Pid}) {
		t.Errorf("processes %v (%v), want %d", pids, err, m.cmd.Process.Pid)
	}
	if err := g.Remove(); !errors.Is(err, ErrBusy) {
		t.Errorf("removed with a process in it: %v", err)
	}
	if err := g.Freeze(true); err != nil {
		t.Fatal(err)
	}
	killGroup(t, g) // frozen processes must die too
	if sig := m.wait(); sig != syscall.SIGKILL {
		t.Errorf("ended by %v", sig)
	}
	if pids, err := g.PIDs(); err != nil || len(pids) != 0 {
		t.Errorf("processes after the end: %v (%v)", pids, err)
	}
}

func TestFinalStats_CPUTime(t *testing.T) {
	g := createGroup(t, openTree(t), "job", Limits{MemoryMB: 500})
	m := join(t, g, "spin")
	if m.readLine() != "spinning" || m.readLine() != "spun" {
		t.Fatal("spin workload did not run")
	}
	m.wait()
	if s := g.FinalStats(); s.UserUS+s.SystemUS < 50_000 {
		t.Errorf("used %d us of user and %d of system time", s.UserUS, s.SystemUS)
	}
}

func TestOpen_ReusesSavedTree(t *testing.T) {
	tree := openTree(t)
	g := createGroup(t, tree, "job_1.0", Limits{MemoryMB: 100})
	again, err := Open("", "another name", tree.BaseDirs())
	if err != nil {
		t.Fatal(err)
	}
	if got := again.List(); !slices.Equal(got, []string{"job_1.0"}) {
		t.Errorf("jobs found: %q", got)
	}
	if f := again.Find("job_1.0"); f == nil || !slices.Equal(f.allDirs(), g.allDirs()) {
		t.Errorf("found %+v, want %+v", f, g)
	}
	if f := again.Find("job_2.0"); f != nil {
		t.Errorf("Find of a missing group = %+v, want nil", f)
	}
	if _, err := Open("", "", nil); !errors.Is(err, ErrUnavailable) {
		t.Errorf("Open with an empty name = %v, want ErrUnavailable", err)
	}
	if gone := reopen(append(tree.BaseDirs(), "memory /no/such/directory")); gone != nil {
		t.Error("reopen succeeded although a directory is missing")
	}
}

func TestRemove_NestedCgroups(t *testing.T) {
	tree := openTree(t)
	g, err := tree.Create("job", Limits{MemoryMB: 100})
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range g.allDirs() {
		if err := os.MkdirAll(filepath.Join(dir, "a", "b"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := g.Remove(); err != nil {
		t.Fatal(err)
	}
	if tree.Find("job") != nil {
		t.Error("groups are left")
	}
}
