package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/faultfs"
)

// realNodeConfig is a cluster.toml with one node that binds its jobs to this host's CPUs. The verb
// takes the number of cores.
const realNodeConfig = `
name = "real"
time_zone = "UTC"

[[controller]]
name = "c1"

[[node]]
names = "n1"
sockets = 1
cores = %d
memory = "3000M"
gres = ["gpu:2"]
real = true

[[partition]]
name = "main"
nodes = "n1"
default = true

[timers]
job_acct_gather_frequency = 1

[policy]
def_mem_per_cpu = 100
gpu_node_reserves = false # the GPUs would keep both cores
`

// Credentials of the unprivileged user that submits jobs in these tests.
const (
	testUID    = 65534 // UID and GID of "nobody"
	firstGroup = 71000 // first supplementary group
	numGroups  = 200   // number of consecutive supplementary groups
)

// startRealNodeCluster starts a cluster whose single node uses this host's real CPUs.
func startRealNodeCluster(t *testing.T, dir string) *cluster.Cluster {
	t.Helper()
	if runtime.NumCPU() < 2 {
		t.Skip("needs two CPUs")
	}
	conf := filepath.Join(dir, "cluster.toml")
	text := fmt.Appendf(nil, realNodeConfig, runtime.NumCPU())
	if os.Getuid() == 0 {
		text = append(text, scratchConfig(t, dir)...)
	}
	if err := os.WriteFile(conf, text, 0o644); err != nil {
		t.Fatal(err)
	}
	return cluster.Up(t, "--conf", conf)
}

// TestIsolation checks from inside jobs which resources and files they can access.
func TestIsolation(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("needs root: cgroups, device files and jobs of another user")
	}
	dir := t.TempDir()
	for _, d := range []string{dir, filepath.Dir(dir)} { // the unprivileged user writes here
		if err := os.Chmod(d, 0o777|os.ModeSticky); err != nil {
			t.Fatal(err)
		}
	}
	leakDescriptor(t, dir)
	c := startRealNodeCluster(t, dir)
	cgroups := nodeCgroups(t, c)
	for _, step := range []struct {
		name string
		run  func(*session)
	}{
		{"CPUs", testCPUIsolation},
		{"memory limit and usage", testMemoryLimit},
		{"devices", testDeviceIsolation},
		{"private directories", testPrivateDirs},
		{"login adoption", testLoginAdoption},
		{"staging", testStaging},
		{"dataset permissions", testDatasetPermissions},
		{"steps", testStepContainment},
		{"files of another user", testFilePermissions},
		{"inherited file descriptors", testNoInheritedFiles},
		{"symlinks to files of another user", testSymlinkRace},
		{"root-squashed home", testRootSquashedHome},
		{"groups", testSupplementaryGroups},
		{"umask and limits", testLimitPropagation},
	} {
		t.Run(step.name, func(t *testing.T) { step.run(&session{Cluster: c, t: t, dir: dir}) })
	}
	if out, err := c.Muster("dev", "down", "--dir", c.Dir); err != nil {
		t.Fatalf("muster dev down: %v\n%s", err, out)
	}
	for _, dir := range cgroups {
		if _, err := os.Stat(dir); !os.IsNotExist(err) {
			t.Errorf("cgroup %s was not removed (%v)", dir, err)
		}
	}
}

// nodeCgroups returns the cgroup directories that node n1 has recorded.
func nodeCgroups(t *testing.T, c *cluster.Cluster) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(c.Dir, "noded", "n1", "data", "cgroups"))
	if err != nil {
		t.Skipf("needs cgroups: %v", err)
	}
	var out []string
	for line := range strings.Lines(string(text)) {
		_, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		if _, err := os.Stat(dir); err != nil {
			t.Errorf("cgroup recorded by the node: %v", err)
		}
		out = append(out, dir)
	}
	return out
}

// submitAsUser runs the shell commands in setup and then sbatch as the unprivileged user, and
// returns the job ID.
func (s *session) submitAsUser(setup string, args ...string) string {
	s.t.Helper()
	cmd := exec.Command("sh", append([]string{"-c", setup + "\nexec sbatch --parsable \"$@\"", "sh"}, args...)...)
	cmd.Dir = s.dir
	cmd.Env = s.Env()
	var groups []uint32
	for i := range uint32(numGroups) {
		groups = append(groups, firstGroup+i)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: testUID, Gid: testUID, Groups: groups}}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("sbatch: %v\n%s", err, stderr.Bytes())
	}
	return strings.TrimSpace(string(out))
}

// outputLines waits for the job to complete successfully and returns the non-empty lines of file.
func (s *session) outputLines(id, file string) []string {
	s.t.Helper()
	s.awaitRecord(id, "COMPLETED|0:0")
	return strings.FieldsFunc(s.read(file), func(r rune) bool { return r == '\n' })
}

const printCPUsScript = `uname -n; grep Cpus_allowed_list /proc/self/status | cut -f2; echo $SLURM_CPUS_ON_NODE
echo > up.$SLURM_JOB_ID; while [ ! -e both ]; do sleep 0.05; done`

func testCPUIsolation(s *session) {
	if runtime.NumCPU() < 2 {
		s.t.Skip("needs two CPUs")
	}
	a := s.submitAsUser("", "-c", "1", "-o", "cpus.a", "--wrap", printCPUsScript)
	b := s.submitAsUser("", "-c", "1", "-o", "cpus.b", "--wrap", printCPUsScript)
	s.await("both jobs run", func() bool { return s.exists("up."+a) && s.exists("up."+b) })
	if err := os.WriteFile(filepath.Join(s.dir, "both"), nil, 0o644); err != nil {
		s.t.Fatal(err)
	}
	la := s.outputLines(a, "cpus.a")
	lb := s.outputLines(b, "cpus.b")
	for _, l := range [][]string{la, lb} {
		if len(l) != 3 || l[0] != "n1" || l[2] != "1" || strings.ContainsAny(l[1], "-,") {
			s.t.Errorf("got host name, allowed CPUs and CPU count %q, want n1, a single CPU and 1", l)
		}
	}
	if la[1] == lb[1] {
		s.t.Errorf("two concurrent jobs share CPU %s", la[1])
	}
}

// Without constrain_memory and constrain_cores, jobs and steps can exceed their allocation.
func TestIsolation_Unconstrained(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 || runtime.NumCPU() < 2 {
		t.Skip("needs root for cgroups, and two CPUs")
	}
	dir := t.TempDir()
	conf := filepath.Join(dir, "cluster.toml")
	text := fmt.Appendf(nil, realNodeConfig+"constrain_memory = false\nconstrain_cores = false\n", runtime.NumCPU())
	if err := os.WriteFile(conf, text, 0o644); err != nil {
		t.Fatal(err)
	}
	s := &session{Cluster: cluster.Up(t, "--conf", conf), t: t, dir: dir}
	const script = "nproc && srun --mem 30 sh -c 'head -c 100M /dev/zero | tail -n 1 | wc -c'"
	id := strings.TrimSpace(s.MustRun(dir, "sbatch", "--parsable", "-c", "1", "--mem", "60", "-o", "out", "--wrap", script))
	got := strings.Join(s.outputLines(id, "out"), " ")
	if want := fmt.Sprint(runtime.NumCPU(), 100<<20); got != want {
		t.Errorf("got CPU count and bytes held %q, want %q", got, want)
	}
}

func testMemoryLimit(s *session) {
	id := s.submitAsUser("", "--mem", "60", "-o", "mem.out", "--wrap", "head -c 400M /dev/zero | tail -n 1 >/dev/null")
	s.awaitRecord(id, "OUT_OF_MEMORY|0:125")
	id = s.submitAsUser("", "--mem", "500", "-o", "mem.out", "--wrap", "{ head -c 100M /dev/zero; sleep 3; } | tail -n 1 >/dev/null; i=0; while [ $i -lt 300000 ]; do i=$((i+1)); done")
	s.awaitRecord(id, "COMPLETED|0:0")
	f := strings.Split(strings.TrimSpace(s.MustRun(s.dir, "sacct", "-n", "-P", "--noconvert", "-j", id+".batch", "-o", "MaxRSS,TotalCPU")), "|")
	if len(f) != 2 {
		s.t.Fatalf("got sacct fields %q, want 2", f)
	}
	rss, err := strconv.Atoi(f[0])
	if err != nil || rss < 100<<20 || rss > 200<<20 {
		s.t.Errorf("got MaxRSS %s, want 100 to 200 MB", f[0])
	}
	if f[1] == "" || f[1] == "00:00:00" || strings.HasPrefix(f[1], "00:00.00") {
		s.t.Errorf("got TotalCPU %s for a busy loop, want more than zero", f[1])
	}
}

func testDeviceIsolation(s *session) {
	// The device files have no driver, so a permitted open fails with "No such device".
	probe := fmt.Sprintf(`for i in 0 1; do (: < %s/dev/n1/gpu$i) 2>&1 | grep -q "No such device" && echo open $i || echo kept $i; done; echo $CUDA_VISIBLE_DEVICES`, s.Dir)
	l := s.outputLines(s.submitAsUser("", "--gres=gpu:1", "-o", "dev.one", "--wrap", probe), "dev.one")
	if len(l) != 3 || l[0] == l[1] || l[2] != "0" || l[0] != "open 0" || l[1] != "kept 1" {
		s.t.Errorf("job with one GPU: got %q, want access to GPU 0 only", l)
	}
	l = s.outputLines(s.submitAsUser("", "-o", "dev.none", "--wrap", probe), "dev.none")
	if len(l) < 2 || l[0] != "kept 0" || l[1] != "kept 1" {
		s.t.Errorf("job without GPUs: got %q, want no access", l)
	}
}

func testFilePermissions(s *session) {
	if err := os.WriteFile(filepath.Join(s.dir, "secret"), []byte("secret"), 0o600); err != nil {
		s.t.Fatal(err)
	}
	data := filepath.Join(s.Dir, "noded", "n1")
	l := s.outputLines(s.submitAsUser("", "-o", "files.out", "--wrap", fmt.Sprintf(
		`cat secret; ls %[1]s/data %[1]s/certs; cat %[1]s/data/cgroups; kill $PPID 2>&1; id -u`, data)), "files.out")
	refused := 0
	for _, line := range l {
		if strings.Contains(line, "ermission denied") || strings.Contains(line, "not permitted") {
			refused++
		}
	}
	if refused != len(l)-1 || refused != 5 || l[len(l)-1] != strconv.Itoa(testUID) {
		s.t.Errorf("job of UID %d: want 5 denied accesses to root's files and processes, got %q", testUID, l)
	}
	// The output file must be opened with the user's permissions too.
	id := s.submitAsUser("", "-o", filepath.Join(s.dir, "secret"), "--wrap", "echo overwritten")
	s.awaitRecord(id, "FAILED|0:53")
	if got := s.read("secret"); got != "secret" {
		s.t.Errorf("root's file was overwritten with %q", got)
	}
}

// leakDescriptor opens a root-owned file so that child processes inherit it, as happens when a
// daemon is started from a shell with open files.
func leakDescriptor(t *testing.T, dir string) {
	t.Helper()
	f, err := os.OpenFile(filepath.Join(dir, "left-open"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	fd, err := syscall.Dup(int(f.Fd())) // the duplicate does not have FD_CLOEXEC
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { syscall.Close(fd) })
}

func testNoInheritedFiles(s *session) {
	// The glob includes the descriptor that the shell used to list the directory. It is closed by
	// then, so readlink fails for it.
	open := s.outputLines(s.submitAsUser("", "-o", "open.out", "--wrap", "readlink /proc/$$/fd/*; true"), "open.out")
	if len(open) < 3 || slices.ContainsFunc(open, func(f string) bool { return strings.Contains(f, "left-open") }) {
		s.t.Errorf("job has open files %q, want stdio and not the leaked file", open)
	}
}

// testSymlinkRace switches the output paths between root's files and the user's own while jobs
// start, which would defeat a permission check made before opening them.
func testSymlinkRace(s *session) {
	rootDir := filepath.Join(s.dir, "closed")
	userDir := filepath.Join(s.dir, "own")
	for _, err := range []error{os.Mkdir(rootDir, 0o755), os.Mkdir(userDir, 0o755), os.Chown(userDir, testUID, testUID),
		os.WriteFile(filepath.Join(rootDir, "secret"), []byte("secret"), 0o644)} {
		if err != nil {
			s.t.Fatal(err)
		}
	}
	swap := exec.Command("sh", "-c", "while :; do ln -sfn ../closed/secret out; ln -sfn ../closed dir; ln -sfn mine out; ln -sfn . dir; done")
	swap.Dir = userDir
	swap.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: testUID, Gid: testUID}}
	if err := swap.Start(); err != nil {
		s.t.Fatal(err)
	}
	defer func() {
		swap.Process.Kill()
		swap.Wait()
	}()
	id := s.submitAsUser("", "--array=0-39", "--mem=10", "-o", filepath.Join(userDir, "out"), "-e", filepath.Join(userDir, "dir", "new.%a"), "--wrap", "echo overwritten")
	s.await("the jobs have ended", func() bool { return s.MustRun(s.dir, "squeue", "-h", "-j", id) == "" })
	list, err := os.ReadDir(rootDir)
	if err != nil || len(list) != 1 || s.read("closed/secret") != "secret" {
		s.t.Errorf("root's directory was modified: entries %v (%v), file content %q", list, err, s.read("closed/secret"))
	}
	if !s.exists("own/mine") {
		s.t.Error("no job wrote to the user's own file, so the race was not exercised")
	}
}

// testRootSquashedHome runs a job in a home directory that root cannot access, as on NFS with
// root_squash. The working directory, the output files and their missing parent directories must
// be accessed as the user.
func testRootSquashedHome(s *session) {
	if _, err := os.Stat("/dev/fuse"); err != nil {
		s.t.Skipf("needs /dev/fuse: %v", err)
	}
	home := filepath.Join(s.dir, "home")
	if err := os.Mkdir(home, 0o755); err != nil {
		s.t.Fatal(err)
	}
	disk, err := faultfs.MountHome(home, testUID, testUID)
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() {
		if err := disk.Close(); err != nil {
			s.t.Error(err)
		}
	}()
	if _, err := os.ReadDir(home); !os.IsPermission(err) {
		s.t.Fatalf("root can read the home directory (%v), so the test would prove nothing", err)
	}
	// The job checks its own output, which root cannot read. The output directory does not exist
	// yet.
	script := `[ "$PWD" = ` + home + ` ] && echo ran >> made && grep -q ran made && echo here && grep -q here new/out && ls -n new > ` + filepath.Join(s.dir, "home.seen")
	s.outputLines(s.submitAsUser("cd "+home, "-o", "new/out", "-e", "new/err", "--wrap", script), "home.seen")
	if seen := s.read("home.seen"); !strings.Contains(seen, "err") || !strings.Contains(seen, fmt.Sprintf(" %d %d ", testUID, testUID)) {
		s.t.Errorf("want the error file, owned by the user, in the output directory, got %q", seen)
	}
}

// A job gets the groups that the name service lists, not those that the submitting shell still has.
func testSupplementaryGroups(s *session) {
	want, err := exec.Command("id", "-G", strconv.Itoa(testUID)).Output()
	if err != nil {
		s.t.Fatal(err)
	}
	got := s.outputLines(s.submitAsUser("", "-o", "groups.out", "--wrap", "id -G"), "groups.out")
	if got[0] != strings.TrimSpace(string(want)) {
		s.t.Errorf("the job is in the groups %s, want %s", got[0], want)
	}
}

func testLimitPropagation(s *session) {
	l := s.outputLines(s.submitAsUser("umask 027; ulimit -Sn 333; ulimit -Sc 0; ulimit -Sl 32; ulimit -St 5000", "-o", "limits.out", "--wrap",
		"umask; ulimit -Sn; ulimit -Sc; ulimit -Sl; ulimit -St; nice"), "limits.out")
	nice, err := exec.Command("nice").Output() // the daemon inherited this nice value
	if err != nil {
		s.t.Fatal(err)
	}
	if len(l) != 6 || l[0] != "0027" || l[1] != "333" || l[2] != "0" ||
		l[3] == "32" || l[4] != "5000" || l[5] != strings.TrimSpace(string(nice)) {
		s.t.Errorf("unexpected umask, NOFILE, CORE, MEMLOCK, CPU limit or nice value: %q", l)
	}
	st, err := os.Stat(filepath.Join(s.dir, "limits.out"))
	if err != nil || st.Mode().Perm() != 0o640 {
		s.t.Errorf("output file has mode %v (%v), want 0640", st.Mode(), err)
	}
}
