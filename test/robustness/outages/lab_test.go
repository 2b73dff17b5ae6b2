//go:build full

package outages

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

const (
	login = "l1"
	// hub holds the bridge, the name servers and the mounts of the disks.
	hub    = "hub"
	userID = 4711
)

// labOptions describe a lab.
type labOptions struct {
	controllers, nodes int
	freezable          []string // hosts whose data is on a file system of its own
	mtu                int      // 0 means 1500
}

// lab is a cluster whose hosts know each other through two name servers. It is safe for concurrent use.
type lab struct {
	t                  *testing.T
	options            labOptions
	dir, home, bin     string // all hosts see them
	controllers, nodes []string
	nameServers        [2]*nameServer

	mu    sync.Mutex
	hosts map[string]*namespaces // those that are on
}

// namespaces are kept by a process that runs until its input ends.
type namespaces struct {
	holder *exec.Cmd
	stop   func() error
	pid    int // of a process in all of them
}

func names(prefix string, count int) (list []string) {
	for i := range count {
		list = append(list, fmt.Sprint(prefix, i+1))
	}
	return list
}

// address returns the IP address of a host, or "" if there is no such host.
func address(host string) string {
	if len(host) != 2 || !strings.Contains("cnl", host[:1]) {
		return ""
	}
	return fmt.Sprintf("10.9.0.%d%c", strings.Index("cnl", host[:1])+1, host[1])
}

// newLab starts a cluster, and waits until its nodes are idle.
func newLab(t *testing.T, o labOptions) *lab {
	for _, program := range []string{"ip", "ss", "pgrep", "nft", "python3", "fsfreeze", "mkfs.ext4"} {
		if _, err := exec.LookPath(program); err != nil || os.Getuid() != 0 {
			t.Skipf("requires root and %s", program)
		}
	}
	dir, err := os.MkdirTemp("", "muster-outage-")
	l := &lab{t: t, options: o, dir: dir, home: dir + "/home", bin: cluster.BinDir(t), hosts: map[string]*namespaces{},
		controllers: names("c", o.controllers), nodes: names("n", o.nodes)}
	l.check(err)
	t.Cleanup(l.close)
	l.writeFiles()
	l.hosts[hub] = l.hold(exec.Command("unshare", "--net", "--mount"), `ip link set lo up
ip link add br0 address 02:00:00:00:00:01 up type bridge
ip address add 10.9.0.253/24 dev br0
ip address add 10.9.0.254/24 dev br0`)
	l.nameServers = [2]*nameServer{l.serveNames("10.9.0.253"), l.serveNames("10.9.0.254")}
	for _, host := range o.freezable {
		l.root(hub, `mkdir -p %[1]s/disk; truncate -s 8G %[1]s/image
mkfs.ext4 -q -J size=8 -N 4096 -E lazy_journal_init %[1]s/image; mount -o loop,noinit_itable %[1]s/image %[1]s/disk`, l.path(host))
	}
	l.root(hub, "muster certs init --cluster lab -o %s", l.path("ca"))
	for _, host := range l.all() {
		role := map[byte]string{'c': "controller", 'n': "compute", 'l': "login"}[host[0]]
		l.root(hub, "mkdir -p %[3]s; muster certs issue --ca %[1]s --role %[2]s --name %[4]s -o %[3]s/certs", l.path("ca"), role, l.path(host), host)
		l.boot(host, host)
	}
	for _, host := range l.all() {
		l.startDaemons(host)
	}
	l.awaitIdleNodes()
	return l
}

func (l *lab) awaitIdleNodes() {
	l.t.Helper()
	var states cluster.Output
	if !poll.Happens(poll.Timeout, func() bool {
		states = l.user(login, "sinfo -hN -o %t")
		return states.Stdout == strings.Repeat("idle\n", len(l.nodes))
	}) {
		l.t.Fatalf("the nodes are not idle: %+v\n%s", states, l.user(login, "sinfo -R; squeue").Stdout)
	}
}

func (l *lab) all() []string { return slices.Concat(l.controllers, l.nodes, []string{login}) }

func (l *lab) path(elements ...string) string {
	return filepath.Join(l.dir, filepath.Join(elements...))
}

func (l *lab) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *lab) writeFiles() {
	config := "name = \"lab\"\n"
	for _, name := range l.controllers {
		config += fmt.Sprintf("[[controller]]\nname = %q\n", name)
	}
	config += fmt.Sprintf(`[[node]]
names = "n[1-%d]"
cpus = 32
memory = "16G"
[policy]
config_overrides = true
def_mem_per_cpu = 200
[gateway]
url = "https://l1"
`, len(l.nodes))
	l.check(errors.Join(os.Chmod(l.dir, 0o755), os.Mkdir(l.path("etc"), 0o755), os.Mkdir(l.home, 0o755), os.Chown(l.home, userID, userID)))
	for name, text := range map[string]string{
		"cluster.toml": config,
		"etc/passwd": fmt.Sprintf("root:x:0:0::/root:/bin/bash\nnobody:x:65534:65534::/:/bin/false\n"+
			"alice:x:%[1]d:%[1]d::%s:/bin/bash\nmuster-gateway:x:4712:4712::/:/bin/false\n", userID, l.home),
		"etc/group":       fmt.Sprintf("root:x:0:\nnogroup:x:65534:\nalice:x:%d:\nmuster-gateway:x:4712:\n", userID),
		"etc/hosts":       "127.0.0.1 localhost\n",
		"etc/resolv.conf": "nameserver 10.9.0.253\nnameserver 10.9.0.254\n",
	} {
		l.check(os.WriteFile(l.path(name), []byte(text), 0o644))
	}
}

// hold runs a script in the namespaces that unshare creates, and keeps them. The shell then reaps orphans, as init does.
func (l *lab) hold(unshare *exec.Cmd, script string) *namespaces {
	l.t.Helper()
	unshare.Args = append(unshare.Args, "bash", "-e", "-c", script+"\necho ready; cat >/dev/null; :")
	input, inputErr := unshare.StdinPipe()
	output, outputErr := unshare.StdoutPipe()
	unshare.Stderr = unshare.Stdout
	l.check(errors.Join(inputErr, outputErr, unshare.Start()))
	if line, _ := bufio.NewReader(output).ReadString('\n'); line != "ready\n" {
		l.t.Fatalf("create namespaces: %s", line)
	}
	// Its only child is in all the namespaces.
	var child []string
	poll.Until(l.t, "the child of unshare", func() bool {
		text, _ := exec.Command("pgrep", "-P", strconv.Itoa(unshare.Process.Pid)).Output() // it fails if there is none yet
		child = strings.Fields(string(text))
		return len(child) == 1
	})
	pid, err := strconv.Atoi(child[0])
	l.check(err)
	return &namespaces{holder: unshare, stop: input.Close, pid: pid}
}

func (l *lab) namespaces(host string) *namespaces {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hosts[host]
}

// boot powers a host on, with a new boot ID, and starts no daemon.
func (l *lab) boot(host, hostname string) {
	l.t.Helper()
	l.check(os.MkdirAll(l.path(host, "disk"), 0o755))
	l.check(os.WriteFile(l.path(host, "boot"), []byte(rand.Text()+"\n"), 0o644))
	unshare := exec.Command("nsenter", "--target", strconv.Itoa(l.namespaces(hub).pid), "--mount", "unshare", "--net", "--mount", "--uts", "--pid", "--fork", "--mount-proc")
	ns := l.hold(unshare, fmt.Sprintf(`hostname %s
mount -t tmpfs -o mode=755 none /run
mount -t tmpfs none /dev/shm
mount -t overlay -o lowerdir=%s:/etc none /etc
mount --bind %s /proc/sys/kernel/random/boot_id`, hostname, l.path("etc"), l.path(host, "boot")))
	l.mu.Lock()
	l.hosts[host] = ns
	l.mu.Unlock()
	l.root(hub, "ip link add v%[1]s mtu %[2]d master br0 up type veth peer name eth0 mtu %[2]d address 02:00:00:00:00:%[3]s netns %[4]d",
		host, max(l.options.mtu, 1500), strings.TrimPrefix(address(host), "10.9.0."), ns.pid)
	l.root(host, "ip link set lo up; ip address add %s/24 dev eth0; ip link set eth0 gso_max_segs 1 up", address(host))
}

// powerOn boots hosts and starts their daemons.
func (l *lab) powerOn(hosts ...string) {
	l.t.Helper()
	for _, host := range hosts {
		l.boot(host, host)
		l.startDaemons(host)
	}
}

// powerOff stops hosts without closing their connections. Their files stay as they are.
func (l *lab) powerOff(hosts ...string) {
	l.t.Helper()
	for _, host := range hosts {
		l.root(hub, "ip link delete v%s", host)
	}
	for _, host := range hosts {
		l.destroy(host)
	}
}

// destroy kills a host's processes and removes its cgroups.
func (l *lab) destroy(host string) {
	l.mu.Lock()
	ns := l.hosts[host]
	delete(l.hosts, host)
	l.mu.Unlock()
	ns.stop()
	groups := l.cgroups(host)
	for _, dir := range groups {
		os.WriteFile(dir+"/freezer.state", []byte("THAWED"), 0) // with cgroup v1, a frozen process cannot die
	}
	ns.holder.Wait()
	for _, dir := range slices.Backward(l.cgroups(host)) {
		syscall.Rmdir(dir) // an empty one that is left over does no harm
	}
}

// cgroups lists the cgroups of a node's jobs, each before its children.
func (l *lab) cgroups(host string) (dirs []string) {
	list, _ := os.ReadFile(fmt.Sprintf("/proc/%d/root%s", l.hubPID(), l.path(host, "disk/data/cgroups"))) // only nodes have one
	for line := range strings.Lines(string(list)) {
		if kind, top, _ := strings.Cut(strings.TrimSpace(line), " "); kind != "daemon" && strings.HasPrefix(filepath.Base(top), "muster_") {
			filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
				if err == nil && entry.IsDir() {
					dirs = append(dirs, path)
				}
				return nil
			})
		}
	}
	return dirs
}

func (l *lab) hubPID() int {
	if ns := l.namespaces(hub); ns != nil {
		return ns.pid
	}
	return os.Getpid()
}

func (l *lab) close() {
	if l.namespaces(hub) != nil {
		for _, host := range l.options.freezable {
			l.run(hub, "root", "! mountpoint -q "+l.path(host, "disk")+" || fsfreeze -u "+l.path(host, "disk")) // it fails unless the disk is frozen
		}
		for _, host := range append(l.all(), cloneHost, hub) {
			if l.namespaces(host) != nil {
				l.destroy(host)
			}
		}
	}
	for _, host := range l.all() {
		os.RemoveAll(l.path(host)) // large, and of no use afterwards
	}
	if l.t.Failed() {
		l.t.Logf("the logs and the jobs' output are in %s", l.dir)
		return
	}
	os.RemoveAll(l.dir)
}

// startDaemons starts what a host runs when it boots.
func (l *lab) startDaemons(host string) {
	l.t.Helper()
	switch host[0] {
	case 'c':
		l.startDaemon(host, "ctld")
		l.startDaemon(host, "login")
	case 'n':
		l.startDaemon(host, "noded")
	default:
		l.startDaemon(host, "login")
		l.startDaemon(host, "gateway")
	}
}

func (l *lab) startDaemon(host, name string) {
	l.t.Helper()
	data, addresses := " --data "+l.path(host, "disk/data"), " --controllers "+strings.Join(l.controllers, ":6817,")+":6817"
	args := map[string]string{
		"ctld":    "ctld --bootstrap --name " + host + " --conf " + l.path("cluster.toml") + data,
		"noded":   "noded --steps :6818" + addresses + data,
		"login":   "noded --login" + addresses,
		"gateway": "gateway" + addresses,
	}[name]
	l.root(host, `setsid -f sh -c 'echo $$ >/run/%s.pid; exec musterd %s --certs %s' >>%s 2>&1 </dev/null`,
		name, args, l.path(host, "certs"), l.path(host+"-"+name+".log"))
}

// signal sends a signal to a daemon.
func (l *lab) signal(host, name, signal string) {
	l.t.Helper()
	l.root(host, "kill -%s $(cat /run/%s.pid)", signal, name)
}

// awaitExit waits until a daemon has gone.
func (l *lab) awaitExit(host, name string) {
	l.t.Helper()
	poll.Until(l.t, "the exit of "+name, func() bool { return l.run(host, "root", "kill -0 $(cat /run/"+name+".pid)").Code != 0 })
}

// commandTimeout ends a command that hangs.
const commandTimeout = 7 * time.Minute

// run runs a bash script on a host, up to the first command that fails.
func (l *lab) run(host, user, script string) cluster.Output {
	ns := l.namespaces(host)
	if ns == nil {
		return cluster.Output{Code: -1, Stderr: host + " is off"}
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	args := []string{"--target", strconv.Itoa(ns.pid), "--net", "--mount", "--uts", "--pid", "--wdns=" + l.home}
	if user != "root" {
		args = append(args, "--setuid", strconv.Itoa(userID), "--setgid", strconv.Itoa(userID))
	}
	cmd := exec.CommandContext(ctx, "nsenter", append(args, "bash", "-e", "-c", script)...)
	cmd.Env = []string{"PATH=" + l.bin + ":/usr/sbin:/usr/bin:/sbin:/bin", "HOME=" + l.home, "USER=" + user}
	cmd.WaitDelay = time.Minute // output that this process has not read by then is lost, so allow for a loaded host
	var stdout, stderr strings.Builder
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); errors.Is(err, exec.ErrWaitDelay) { // the exit code tells of other errors
		l.t.Errorf("%s: the output may be incomplete: %v", script, err)
	}
	return cluster.Output{Stdout: stdout.String(), Stderr: stderr.String(), Code: cmd.ProcessState.ExitCode()}
}

// user runs a script as an ordinary user.
func (l *lab) user(host, script string) cluster.Output { return l.run(host, "alice", script) }

// mustUser is like user for a script on the login host that must succeed, and returns its output without surrounding space.
func (l *lab) mustUser(script string) string {
	l.t.Helper()
	return l.mustSucceed(script, l.user(login, script))
}

// root is like mustUser for root on any host.
func (l *lab) root(host, format string, args ...any) string {
	l.t.Helper()
	script := fmt.Sprintf(format, args...)
	return l.mustSucceed(script, l.run(host, "root", script))
}

func (l *lab) mustSucceed(script string, out cluster.Output) string {
	l.t.Helper()
	if out.Code != 0 {
		l.t.Fatalf("%s: exit code %d\n%s%s", script, out.Code, out.Stdout, out.Stderr)
	}
	return strings.TrimSpace(out.Stdout)
}

// write creates an executable file in the user's home.
func (l *lab) write(name, text string) {
	l.t.Helper()
	l.check(os.WriteFile(filepath.Join(l.home, name), []byte(text), 0o755))
}

// read returns a file in the user's home, or "" if it does not exist.
func (l *lab) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(l.home, name))
	return string(text)
}
