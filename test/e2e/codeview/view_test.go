package codeview

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"muster/noded/shepherd"
	"muster/test/framework/cluster"
	"muster/test/framework/images"
	"muster/test/framework/poll"
)

// project is a repository of an ordinary user. Her home directory is its parent.
type project struct {
	*cluster.Cluster
	t    *testing.T
	user string
	dir  string
}

// startCluster returns a cluster of some nodes.
func startCluster(t *testing.T, nodes int) *cluster.Cluster {
	if os.Geteuid() != 0 || shepherd.CheckFUSE() != nil {
		t.Skip("needs root and /dev/fuse")
	}
	for _, program := range []string{"git", "python3"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("needs %s", program)
		}
	}
	return cluster.Up(t, "--controllers", "1", "--nodes", strconv.Itoa(nodes), "--cpus", "8", "--mem", "4000")
}

// newProject commits some code, in which every file says "old".
func newProject(t *testing.T, c *cluster.Cluster) *project {
	home := filepath.Join(cluster.SharedDir(t), "home")
	p := &project{t: t, user: cluster.OrdinaryUser(t), dir: "/"}
	p.Cluster = c.For(t).WithEnv("HOME="+home, "PATH="+c.Bin+":/usr/bin:/bin", "LC_ALL=C", "SBATCH_MEM_PER_NODE=200")
	p.run(`mkdir -p ~/model/pkg ~/model/data; cd ~/model; git init -q
		printf 'data/\n*.out\n*.flag\n' >.gitignore; echo sample >data/sample
		echo old >config.yaml; echo 'VERSION = "old"' | tee sibling.py >pkg/__init__.py
		echo 'import pkg; print(pkg.VERSION)' >pkg/main.py
		echo 'import sibling; print(sibling.VERSION); open(__file__ + ".result", "w").write("beside")' >train.py
		git add -A; git -c user.name=a -c user.email=a@localhost commit -qm first`)
	p.dir = filepath.Join(home, "model")
	return p
}

// run runs a script as the user, and returns its output in one line.
func (p *project) run(script string, args ...string) string {
	p.t.Helper()
	return strings.Join(strings.Fields(p.RunAs(p.t, p.user, p.dir, "/bin/sh", append([]string{"-ec", script, "sh"}, args...)...)), " ")
}

func (p *project) expect(script, want string) {
	p.t.Helper()
	if got := p.run(script); got != want {
		p.t.Errorf("%s: got %q, want %q", script, got, want)
	}
}

func (p *project) submit(script string, options ...string) string {
	p.t.Helper()
	return p.run(`sbatch --parsable --snapshot -o job.out "$@"`, append(options, "--wrap", "set -e\n"+script)...)
}

func (p *project) edit() {
	p.run(`sed -i s/old/new/ config.yaml sibling.py pkg/__init__.py; git -c user.name=a -c user.email=a@localhost commit -qam second`)
}

func (p *project) await(event string, hasHappened func() bool) {
	p.t.Helper()
	if !poll.Happens(poll.Timeout, hasHappened) {
		p.t.Fatalf("timed out waiting for %s: %s", event, p.run("squeue; cat job.out || :"))
	}
}

func (p *project) awaitFile(name string) {
	p.t.Helper()
	p.await(name, func() bool {
		_, err := os.Stat(filepath.Join(p.dir, name))
		return err == nil
	})
}

// expectEnd waits for the end of a job, and checks the cause and a part of the text of muster why.
func (p *project) expectEnd(id, cause, text string) {
	p.t.Helper()
	p.await("the end of job "+id, func() bool { return p.run("squeue -h -j "+id) == "" })
	why := p.run("muster why " + id)
	if !strings.Contains(strings.ReplaceAll(p.run("muster why --json "+id), " ", ""), `"cause":"`+cause+`"`) || !strings.Contains(why, text) {
		p.t.Errorf("want the cause %s and %q, got: %s\noutput: %s", cause, text, why, p.run("cat job.out || :"))
	}
}

// servers returns the PIDs of the view servers that a node's shepherd has started.
func (p *project) servers(node string) []int { return helpers(p.shepherd(node), shepherd.ViewCommand) }

// helpers returns the PIDs of the children of a process that run a subcommand.
func helpers(parentPID int, subcommand string) (pids []int) {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	parent := fmt.Sprintf("\nPPid:\t%d\n", parentPID)
	for _, file := range files {
		if command, _ := os.ReadFile(file); !strings.Contains(string(command), "\x00"+subcommand+"\x00") {
			continue
		}
		if status, _ := os.ReadFile(filepath.Join(filepath.Dir(file), "status")); strings.Contains(string(status), parent) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			pids = append(pids, pid)
		}
	}
	return pids
}

func (p *project) shepherd(node string) int {
	text, err := os.ReadFile(filepath.Join(p.Dir, "noded", node, "data", shepherd.PIDFile))
	if err != nil {
		p.t.Fatal(err)
	}
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return pid
}

func (p *project) killServer(node string) {
	p.t.Helper()
	pids := p.servers(node)
	if len(pids) != 1 {
		p.t.Fatalf("%s has the servers %v, want one", node, pids)
	}
	if err := syscall.Kill(pids[0], syscall.SIGKILL); err != nil {
		p.t.Fatal(err)
	}
}

const gate = "touch started.flag; until [ -e go.flag ]; do sleep 0.1; done\n"

func TestView(t *testing.T) {
	c := startCluster(t, 2)
	for _, test := range []struct {
		name string
		run  func(*project)
	}{
		{"every way to the code leads to the snapshot", testCode},
		{"containers on two nodes", testContainers},
		{"ignored directories are mounts", testBinds},
		{"the server outlives noded, signals and the memory limit", testSurvival},
		{"the server is killed", func(p *project) { testKilledServer(p, "n1") }},
		{"the server of another node is killed", func(p *project) { testKilledServer(p, "n2") }},
		{"the server is killed while noded is down", testKilledServerWithoutNoded},
		{"the folder is replaced", testReplacedFolder},
		{"the store cannot be read", testLostStore},
		{"the folder is another user's", testForeignFolder},
		{"a node without FUSE is avoided", testNodeWithoutFUSE}, // last, because the node stays that way
	} {
		t.Run(test.name, func(t *testing.T) {
			p := newProject(t, c)
			t.Cleanup(func() { c.MustRun("/", "scancel", "-u", p.user) })
			test.run(p)
			p.await("the end of the servers", func() bool { return len(p.servers("n1"))+len(p.servers("n2")) == 0 })
			p.expect("sinfo -h -o %t", "idle")
		})
	}
}

func testCode(p *project) {
	commit := p.run("git rev-parse HEAD")
	p.run("python3 -m venv --without-pip .venv; pwd >$(echo .venv/lib/*/site-packages)/model.pth")
	id := p.submit(gate+`cat; python3 train.py; python3 -m pkg.main; git rev-parse HEAD
		cd /; `+p.dir+`/.venv/bin/python -m pkg.main; cd $SLURM_SUBMIT_DIR; srun cat config.yaml
		srun sh -c 'mkdir -p outputs/day; echo $SLURMD_NODENAME >>outputs/day/log'; echo weights >data/checkpoint`, "-N2", "-i", "config.yaml", "--hold")
	p.edit()
	p.run("scontrol release " + id + "; touch go.flag")
	p.expectEnd(id, "completed", "")
	p.expect("grep -v ^slurmstepd job.out", "old old old "+commit+" old old old")
	p.expect("grep ^slurmstepd job.out", "slurmstepd: warning: config.yaml has changed since the job was submitted; the job reads it as it was")
	p.expect("sort outputs/day/log; cat data/checkpoint train.py.result", "n1 n2 weights beside")
}

func testContainers(p *project) {
	root := filepath.Join(cluster.SharedDir(p.t), "root")
	images.WriteRoot(p.t, root)
	p.run("cp -r " + root + " ~/image || test -d ~/image/root") // that directory is closed
	id := p.submit(gate+`srun --container-image=$HOME/image --container-mounts=$PWD:/code --container-remap-root \
		sh -c 'cat /code/config.yaml /code/data/sample >/code/$SLURMD_NODENAME.txt'`, "-N2")
	inside := p.submit(gate+"cat config.yaml >script.txt", "-o", "inside.out",
		"--container-image="+filepath.Dir(p.dir)+"/image", "--container-mount-home", "--container-mounts="+filepath.Dir(p.dir), "--container-workdir="+p.dir)
	p.edit()
	p.run("touch go.flag")
	p.expectEnd(id, "completed", "")
	p.expectEnd(inside, "completed", "")
	p.expect("cat n1.txt n2.txt script.txt", "old sample old sample old")
}

func testBinds(p *project) {
	const rename, remove = `python3 -c 'import os; open("tmp", "w"); os.rename("tmp", "data/new")'`, `python3 -c 'import shutil; shutil.rmtree("data")'`
	p.expectEnd(p.submit(rename), "mount_point", "--snapshot=nobind")
	p.expectEnd(p.submit(remove), "mount_point", "--snapshot=nobind")
	id := p.submit(gate + "until ! grep -q $PWD/data /proc/self/mounts; do ls data; sleep 0.1; done; echo result >data/result")
	p.awaitFile("started.flag")
	p.run("mv data data.before; mkdir data; touch go.flag") // the job must follow its path, not the old directory
	p.expectEnd(id, "completed", "")
	p.expect("cat data/result", "result")
	p.expectEnd(p.submit(rename+"\n"+remove, "--snapshot=nobind"), "completed", "")
	p.expect("test -e data || echo gone", "gone")
}

func testSurvival(p *project) {
	id := p.submit(`trap 'touch signaled.flag' USR1; set +e
		`+gate+`tail /dev/zero; srun cat config.yaml >read.txt`, "-w", "n1", "--mem=100M")
	p.awaitFile("started.flag")
	p.edit()
	server := p.servers("n1")
	p.Kill("noded/n1")
	p.Start("noded/n1")
	p.await("the signal", func() bool { return p.run("scancel --full --signal=USR1 "+id+" || :; ls | grep signaled || :") != "" })
	if now := p.servers("n1"); len(now) != 1 || now[0] != server[0] {
		p.t.Errorf("the servers have changed from %v to %v", server, now)
	}
	p.run("touch go.flag")
	p.expectEnd(id, "out_of_memory", "")
	p.expect("cat read.txt", "old")
}

func testKilledServer(p *project, node string) {
	id := p.submit(`srun -K sh -c 'cat config.yaml >$SLURMD_NODENAME.txt; sync $SLURMD_NODENAME.txt; touch $SLURMD_NODENAME.flag
		while ls >/dev/null; do sleep 0.01; done; exit 1'`, "-N2")
	p.awaitFile("n1.flag")
	p.awaitFile("n2.flag")
	p.killServer(node)
	p.expectEnd(id, "snapshot_unavailable", "on node "+node+", the process that served the snapshot")
	p.expect("cat n1.txt n2.txt; sacct -nXDP -o State -j "+id+"; grep -om1 'served the snapshot' job.out", "old old FAILED served the snapshot")
}

func testKilledServerWithoutNoded(p *project) {
	id := p.submit("touch started.flag; while ls >/dev/null; do sleep 0.1; done; echo ignored", "-w", "n1")
	p.awaitFile("started.flag")
	p.Kill("noded/n1")
	p.killServer("n1")
	p.await("the end of the script", func() bool { return strings.Contains(p.run("cat job.out"), "ignored") })
	p.Start("noded/n1")
	p.expectEnd(id, "snapshot_unavailable", "was killed")
}

func testReplacedFolder(p *project) {
	id := p.submit("touch started.flag; until grep -q new " + p.dir + "/config.yaml; do :; done")
	p.awaitFile("started.flag")
	p.run("cd; mv model before; mkdir model; echo new >model/config.yaml")
	p.expectEnd(id, "snapshot_unavailable", "moved, replaced or deleted")
}

func testLostStore(p *project) {
	id := p.submit("touch started.flag", "--hold")
	p.run("chmod 0 ~/.local; scontrol release " + id)
	p.expectEnd(id, "snapshot_unavailable", "cannot read snapshot")
	p.expect("ls | grep flag || grep -c 'permission denied; the node must be able to read' job.out", "1")
}

func testForeignFolder(p *project) {
	id := p.submit("true", "--hold", "-o", "../job.out")
	if err := os.Chown(p.dir, 0, 0); err != nil {
		p.t.Fatal(err)
	}
	p.run("scontrol release " + id)
	p.expectEnd(id, "snapshot_unavailable", "you neither own that folder")
}

func testNodeWithoutFUSE(p *project) {
	p.Kill("noded/n1")
	const start = `mount --bind -o nodev /dev/fuse /dev/fuse && muster dev start --dir "$0" noded/n1`
	p.RunAs(p.t, "root", "/", "/usr/bin/unshare", "--mount", "sh", "-c", start, p.Dir)
	p.await("the node's report", func() bool {
		id := p.submit("true", "-N2")
		defer p.run("scancel " + id)
		return strings.Contains(p.run("muster why "+id), "it has a snapshot, and so avoids n1 (n1: open /dev/fuse: permission denied)")
	})
	p.expectEnd(p.submit("echo $SLURMD_NODENAME >node.txt"), "completed", "")
	p.expect("cat node.txt; srun --mem=100M -w n1 echo others run", "n2 others run")
}
