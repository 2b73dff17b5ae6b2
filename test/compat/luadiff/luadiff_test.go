//go:build full

// Package luadiff compares what job_submit.lua scripts do under Muster and under a real slurmctld.
//
// MUSTER_SLURM names the installation of Slurm 26.05, built with the newest Lua on the host. The scripts
// are those in testdata. Both clusters have all partitions down, so that no job starts.
package luadiff

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
	"muster/test/framework/ports"
)

const submissions = 40 // for each script

// choices holds groups of alternative options.
var choices = [][]string{
	{"-t10", "-t2:00:00", "-t3-0"},
	{"-N1", "-N2", "-n4", "-N2 -n4", "-N2 --ntasks-per-node=2", "-N1-2", "-n4 --ntasks-per-node=2"},
	{"-c2", "-c4"},
	{"--mem=1000", "--mem-per-cpu=100", "--mem=0"},
	{"--gres=gpu:1", "--gres=gpu:2", "--gpus-per-node=2", "--gpus=2"},
	{"-Aphysics", "--comment=hello", "-Jtrain"},
	{"--exclusive", "--no-requeue", "--nice=5", "--hold", "-Cfast", "-Lscratch:2", "--mail-type=BEGIN,FAIL", "-xn4", "-oout.txt"},
}

var updates = []string{"Comment=later", "TimeLimit=5", "MinMemoryNode=500", "JobName=other", "Nice=20"}

// compared lists the fields of scontrol show job that must be equal.
var compared = strings.Fields(`JobName Partition TimeLimit Comment AdminComment Features Licenses Nice Requeue NumTasks CPUs/Task
	MinMemoryNode MinMemoryCPU TresPerNode TresPerJob TresPerTask ExcNodeList Reservation MailType OverSubscribe Exclusive`)

// system runs the commands of one cluster as an ordinary user.
type system struct {
	bin, dir string
	host     string // the name under which it knows this host
	env      []string
	user     *syscall.Credential
}

func (s *system) run(name string, args ...string) (stdout, stderr string, ok bool) {
	cmd := exec.Command(filepath.Join(s.bin, name), args...)
	var out, errOut strings.Builder
	cmd.Dir = s.dir
	cmd.Env = append(s.env, "PATH=/usr/bin:/bin")
	cmd.Stdout = &out
	cmd.Stderr = &errOut
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.user}
	err := cmd.Run()
	return strings.TrimSpace(out.String()), errOut.String(), err == nil
}

var (
	scriptPathRE = regexp.MustCompile(`\S*job_submit\.lua`)
	jobIDRE      = regexp.MustCompile(`job \d+`)
)

// outcome submits and updates a job, and returns the messages and the job's fields after each step.
func (s *system) outcome(options []string, update string) (lines []string) {
	note := func(stderr string, ok bool) {
		lines = append(lines, fmt.Sprint("accepted: ", ok))
		for line := range strings.Lines(jobIDRE.ReplaceAllString(scriptPathRE.ReplaceAllString(stderr, "SCRIPT"), "job ID")) {
			if !strings.Contains(line, " has no effect here: ") { // only Muster warns of these options
				lines = append(lines, strings.Replace(strings.TrimSpace(line), ": "+s.host, ": HOST", 1))
			}
		}
	}
	id, stderr, ok := s.run("sbatch", slices.Concat([]string{"--parsable"}, options, []string{"job.sh"})...)
	note(stderr, ok)
	if !ok {
		return lines
	}
	show := func() {
		record, _, _ := s.run("scontrol", "show", "job", id)
		for _, word := range strings.Fields(record) {
			if name, _, _ := strings.Cut(word, "="); slices.Contains(compared, name) {
				lines = append(lines, word)
			}
		}
	}
	show()
	_, stderr, ok = s.run("scontrol", "update", "JobId="+id, update)
	note(stderr, ok)
	show()
	return lines
}

func write(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// startSlurm runs a slurmctld without nodes until the test ends, with the job_submit.lua in dir.
func startSlurm(t *testing.T, prefix, dir string, partitions []string, user *syscall.Credential) *system {
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf(`ClusterName=dev
SlurmctldHost=%s(127.0.0.1)
SlurmctldPort=%d
AuthType=auth/none
CredType=cred/none
StateSaveLocation=%s
SlurmctldPidFile=%[3]s/pid
JobSubmitPlugins=lua
SelectTypeParameters=CR_Core_Memory
DefMemPerCPU=50
GresTypes=gpu
Licenses=scratch:100,common:100
NodeName=n[1-4] NodeAddr=127.0.0.1 Port=[1-4] CPUs=16 Sockets=1 CoresPerSocket=16 RealMemory=64000 Gres=gpu:4 Features=fast State=CLOUD
SuspendProgram=/bin/true
ResumeProgram=/bin/true
SuspendTime=600
`, strings.Split(host, ".")[0], ports.Reserve(t), t.TempDir())
	for i, name := range partitions {
		text += fmt.Sprintf("PartitionName=%s Nodes=n[1-4] State=DOWN Default=%s\n", name, map[bool]string{true: "YES", false: "NO"}[i == 0])
	}
	s := &system{bin: filepath.Join(prefix, "bin"), dir: dir, host: host, user: user, env: []string{"SLURM_CONF=" + write(t, filepath.Join(dir, "slurm.conf"), text)}}
	daemon := exec.CommandContext(t.Context(), filepath.Join(prefix, "sbin", "slurmctld"), "-D")
	var log strings.Builder
	daemon.Env = append(os.Environ(), s.env...)
	daemon.Stderr = &log
	daemon.WaitDelay = time.Second
	if err := daemon.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = daemon.Wait() // it was killed
		if t.Failed() {
			t.Logf("slurmctld: %.1500s", log.String())
		}
	})
	poll.Until(t, "slurmctld responds", func() bool {
		_, _, ok := s.run("scontrol", "ping")
		return ok
	})
	return s
}

func TestScriptsBehaveAsUnderSlurm(t *testing.T) {
	prefix := os.Getenv("MUSTER_SLURM")
	if prefix == "" || os.Getuid() != 0 {
		t.Skip("needs root, and a Slurm with the Lua plugin in MUSTER_SLURM")
	}
	scripts, _ := filepath.Glob("testdata/*.lua") // the patterns are valid
	partitions := []string{"main", "gpu"}
	account, err := user.Lookup(cluster.SecondUser(t))
	if err != nil {
		t.Fatal(err)
	}
	uid, _ := strconv.Atoi(account.Uid)
	gid, _ := strconv.Atoi(account.Gid)
	credential := &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}

	dir := cluster.SharedDir(t)
	write(t, filepath.Join(dir, "job.sh"), "#!/bin/sh\ntrue\n")
	script := write(t, filepath.Join(dir, "job_submit.lua"), "function slurm_job_submit() end function slurm_job_modify() end")
	text := `[[node]]
names = "n[1-4]"
cpus = 16
memory = 64000
gres = ["gpu:4"]
features = ["fast"]
[[license]]
name = "scratch"
total = 100
[[license]]
name = "common"
total = 100
[policy]
def_mem_per_cpu = 50
[submit]
script = "job_submit.lua"
`
	for i, name := range partitions {
		text += fmt.Sprintf("[[partition]]\nname = %q\nstate = \"DOWN\"\ndefault = %t\n", name, i == 0)
	}
	c := cluster.Up(t, "--defaults", "slurm", "--controllers", "1", "--conf", write(t, filepath.Join(dir, "cluster.toml"), text))
	config := write(t, filepath.Join(dir, "cluster.toml"), c.MustRun(dir, "muster", "conf", "history", "1")+"\n")
	ours := &system{bin: c.Bin, dir: dir, host: "login", user: credential, env: []string{"MUSTER_SOCKET=" + c.Socket()}}

	for _, path := range scripts {
		t.Run(filepath.Base(path), func(t *testing.T) {
			source, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			write(t, script, string(source))
			c.MustRun(dir, "muster", "conf", "apply", config)
			theirs := startSlurm(t, prefix, dir, partitions, credential)
			random := rand.New(rand.NewPCG(1, 2))
			accepted := 0
			for range submissions {
				var options []string
				if random.IntN(2) == 0 {
					options = append(options, "-p"+partitions[random.IntN(len(partitions))])
				}
				for _, group := range choices {
					if random.IntN(2) == 0 {
						options = append(options, strings.Fields(group[random.IntN(len(group))])...)
					}
				}
				update := updates[random.IntN(len(updates))]
				want := theirs.outcome(options, update)
				if diff := cmp.Diff(want, ours.outcome(options, update)); diff != "" {
					t.Errorf("sbatch %s, then %s (-Slurm +Muster):\n%s", strings.Join(options, " "), update, diff)
				}
				if want[0] == "accepted: true" {
					accepted++
				}
			}
			t.Logf("Slurm accepted %d of %d jobs", accepted, submissions)
		})
	}
}
