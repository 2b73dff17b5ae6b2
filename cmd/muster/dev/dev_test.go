package dev

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"muster/api"

	"golang.org/x/sys/unix"

	"muster/job"
)

// startScript runs a shell script and waits until it prints "ready".
func startScript(t *testing.T, script string, env ...string) process {
	t.Helper()
	cmd := exec.Command("sh", "-c", script)
	cmd.Env = append(os.Environ(), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		t.Fatalf("the script printed %q, %v", line, err)
	}
	p, err := readProcess(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestSignal_IgnoresReusedPID(t *testing.T) {
	p := startScript(t, "echo ready; exec sleep 600")
	earlier := p
	earlier.start--
	if err := earlier.signal(unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if now, err := readProcess(p.pid); err != nil || !now.alive() {
		t.Fatalf("a process that reused a PID was killed (%v)", err)
	}
	c := &Cluster{Boot: hostBootID()}
	for name, d := range map[string]*Daemon{
		"different start time": {PID: p.pid, Start: p.start + 1},
		"never started":        {},
	} {
		if _, running := c.process(d); running {
			t.Errorf("%s: reported as running", name)
		}
	}
	d := &Daemon{PID: p.pid, Start: p.start}
	if _, running := c.process(d); !running {
		t.Error("the running daemon was not found")
	}
	if _, running := (&Cluster{Boot: "before the reboot"}).process(d); running {
		t.Error("the daemon is reported as running after a reboot")
	}
	if err := p.signal(unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if err := waitGone(func() ([]process, error) {
		if p, running := c.process(d); running {
			return []process{p}, nil
		}
		return nil, nil
	}); err != nil {
		t.Error(err) // a zombie must not count as running
	}
}

// A power cut must also kill a job process that started its own session and cleared its
// environment.
func TestCutPower_KillsAllProcesses(t *testing.T) {
	dir := t.TempDir()
	c := &Cluster{Dir: dir, Sockets: dir, Boot: hostBootID()}
	d := &Daemon{Kind: kindNode, Name: "n1", BootID: newBootID()}
	second := &Daemon{Kind: kindNode, Name: "n3"}
	c.Daemons = []*Daemon{d, second}
	onSecond := startScript(t, "echo ready; exec sleep 600", c.marker(second))
	other := startScript(t, "echo ready; exec sleep 600", nodeVariable+"="+dir+":n2")
	marked := startScript(t, "echo ready; exec sleep 600", c.marker(d))
	job := startScript(t, "env -i setsid sleep 600 & echo ready; wait", "MUSTER_SOCKET="+c.Socket("n1"))
	found, err := c.nodeProcesses(d)
	if err != nil {
		t.Fatal(err)
	}
	if len(found) < 3 {
		t.Errorf("%d processes found, want the daemon, the job and its child", len(found))
	}
	boot := d.BootID
	if err := c.cutPower(d, second); err != nil {
		t.Fatal(err)
	}
	for _, p := range append(found, marked, job, onSecond) {
		if now, err := readProcess(p.pid); err == nil && now.start == p.start && now.alive() {
			t.Errorf("process %d survived", p.pid)
		}
	}
	if now, err := readProcess(other.pid); err != nil || !now.alive() {
		t.Error("a process of another node was killed")
	}
	if d.BootID == boot || second.BootID == "" {
		t.Error("the boot ID did not change")
	}
	text, err := os.ReadFile(filepath.Join(dir, stateFile))
	if err != nil || !strings.Contains(string(text), d.BootID) {
		t.Errorf("the new boot ID was not saved: %v", err)
	}
}

func TestFind(t *testing.T) {
	c := &Cluster{Daemons: []*Daemon{
		{Kind: kindController, Name: "c1"}, {Kind: kindController, Name: "c2"},
		{Kind: kindNode, Name: "n1"}, {Kind: kindLogin, Name: kindLogin},
	}}
	for target, want := range map[string]string{
		"ctld/2": "c2", "ctld/c1": "c1", "noded/n1": "n1", "node/n1": "n1", "login": "login",
		"ctld/3": "", "noded/n2": "", "node": "", "": "", "c1": "",
	} {
		d, node, err := c.find(target)
		switch {
		case want == "" && err == nil:
			t.Errorf("%q: found %s", target, d.Name)
		case want == "" && !strings.Contains(err.Error(), "noded/n1"):
			t.Errorf("%q: error %v does not list the valid targets", target, err)
		case want != "" && (err != nil || d.Name != want || node != (target == "node/n1")):
			t.Errorf("%q: got %+v, %v, %v", target, d, node, err)
		}
	}
}

const userConfig = `name = "mine"
[[controller]]
name = "alpha" # ours
addresses = ["10.0.0.1"]

[[node]]
names = "a[1-2]"
cpus = 4
memory = "1000M"
gres = ["gpu:a100:2", "nic:1"]
`

func TestAdaptConfig_MovesControllersToLoopback(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "given.toml")
	if err := os.WriteFile(path, []byte(userConfig), 0o644); err != nil {
		t.Fatal(err)
	}
	c := &Cluster{Dir: dir}
	file, err := c.writeClusterFile(Options{Conf: path})
	if err != nil {
		t.Fatal(err)
	}
	if len(file.Controllers) != 1 || file.Controllers[0].Name != "alpha" || file.Controllers[0].Addresses[0] != "127.0.0.1" {
		t.Errorf("controllers: %+v", file.Controllers)
	}
	if file.Cluster.Name != "mine" || len(file.Cluster.Nodes) != 2 || file.Cluster.Nodes[0].Name != "a1" {
		t.Errorf("other settings were not preserved: %s, %+v", file.Cluster.Name, file.Cluster.Nodes)
	}
	for target, o := range map[string]Options{
		"different controller count": {Conf: path, Controllers: 3},
		"--nodes with --conf":        {Conf: path, Nodes: 4},
	} {
		if _, err := c.writeClusterFile(o); err == nil {
			t.Errorf("%s: accepted", target)
		}
	}
}

func TestDeclarationAndDevices(t *testing.T) {
	dir := t.TempDir()
	c := &Cluster{Dir: dir}
	file, err := c.writeClusterFile(Options{Nodes: 2, CPUs: 8, MemoryMB: 4000, GRES: []string{"gpu:a100:3"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range file.Cluster.Nodes {
		if err := os.MkdirAll(c.path(kindNode, n.Name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.writeDeclarations(file, ""); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(c.path(kindNode, "n2", "declare.json"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"cores_per_socket": 8`, `"memory_mb": 4000`, filepath.Join(dir, "dev", "n2", "gpu2")} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the declaration lacks %s:\n%s", want, text)
		}
	}
	info, err := os.Stat(filepath.Join(dir, "dev", "n2", "gpu2"))
	if err != nil {
		t.Fatal(err)
	}
	if os.Geteuid() == 0 && info.Mode()&os.ModeCharDevice == 0 {
		t.Logf("no device could be made here: mode %v", info.Mode())
	}
}

func TestUnregisteredNodes(t *testing.T) {
	p := startScript(t, "echo ready; exec sleep 600")
	c := &Cluster{Boot: hostBootID(), Daemons: []*Daemon{
		{Kind: kindNode, Name: "n1", PID: p.pid, Start: p.start},
		{Kind: kindNode, Name: "n2", PID: p.pid, Start: p.start},
		{Kind: kindNode, Name: "n3"}, // killed and not restarted
	}}
	for _, test := range []struct {
		known []api.NodeRecord
		want  string
	}{
		{nil, ""}, // both were removed
		{[]api.NodeRecord{{Name: "n1", Base: api.NodeIdle}, {Name: "n2", Base: api.NodeUnknown}}, "n2"},
		{[]api.NodeRecord{{Name: "n1", Base: api.NodeIdle}, {Name: "n2", Base: api.NodeIdle, Flags: api.NodeNoResponse}}, "n2"},
		{[]api.NodeRecord{{Name: "n1", Base: api.NodeIdle}, {Name: "n2", Base: api.NodeIdle}}, ""},
	} {
		if got := strings.Join(c.unregisteredNodes(test.known), " "); got != test.want {
			t.Errorf("known %v: unregistered nodes are %q, want %q", test.known, got, test.want)
		}
	}
}

func TestAlive_ZombieWithThreads(t *testing.T) {
	for p, want := range map[process]bool{{state: "S", threads: 9}: true, {state: "Z", threads: 3}: true, {state: "Z", threads: 1}: false} {
		if p.alive() != want {
			t.Errorf("%+v: want alive %v", p, want)
		}
	}
}

func TestUp_KeepsUserFiles(t *testing.T) {
	for _, name := range []string{"cluster.toml", "dev/thesis/data/1", "ctld/ctld.go"} {
		dir := t.TempDir()
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("mine"), 0o644)); err != nil {
			t.Fatal(err)
		}
		_, err := Up(t.Context(), Options{Dir: dir, Programs: dir})
		if text, _ := os.ReadFile(path); string(text) != "mine" || err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("%s contains %q after Up, error %v", name, text, err)
		}
	}
}

func TestUp_NamesMissingPackage(t *testing.T) {
	_, err := Up(t.Context(), Options{Dir: t.TempDir(), Programs: t.TempDir()})
	if err == nil || !strings.Contains(err.Error(), "in one directory") {
		t.Errorf("got %v, want an error that names the package", err)
	}
}

func TestOpen_RejectsCopy(t *testing.T) {
	c := &Cluster{Dir: t.TempDir()}
	other := t.TempDir()
	if err := errors.Join(c.save(), os.CopyFS(other, os.DirFS(c.Dir))); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(other, ""); err == nil {
		t.Error("Open accepted a copy of the cluster directory")
	}
}

func TestAdaptConfig_EdgeCases(t *testing.T) {
	const node = "[[node]]\ncpus = 1\nmemory = 1\nnames = "
	for text, want := range map[string]int{ // number of controllers; 0 means rejected
		node + "'n'\n# [[controller]]":             3,
		node + "'n'\n[[ controller ]]\nname = 'x'": 1,
		node + "'login'":                           0,
	} {
		c := &Cluster{Dir: t.TempDir()}
		if err := os.WriteFile(c.path("given"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		file, err := c.writeClusterFile(Options{Conf: c.path("given")})
		if (err != nil) != (want == 0) || err == nil && len(file.Controllers) != want {
			t.Errorf("%q: want %d controllers: %v", text, want, err)
		}
	}
}

func TestFreePorts_AvoidThoseOfJobs(t *testing.T) {
	ports, err := freePorts(40)
	if err != nil {
		t.Fatal(err)
	}
	for _, port := range ports {
		if job.FirstPort <= port && port <= job.LastPort {
			t.Errorf("port %d may be given to a job", port)
		}
	}
}
