package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	osuser "os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
	"muster/test/framework/ports"
)

// nobody is the UID of a user that exists on every host.
const nobody = 65534

// install is a cluster set up manually, following docs/admin/secrets.md.
type install struct {
	t        *testing.T
	bin, dir string
	socket   string // agent socket of the host on which commands run
}

// run runs a Muster binary, fails the test if it fails, and returns its stdout.
func (i *install) run(stdin, program string, args ...string) string {
	i.t.Helper()
	cmd := exec.Command(filepath.Join(i.bin, program), args...)
	cmd.Dir = i.dir
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Env = append(os.Environ(), "MUSTER_SOCKET="+i.socket)
	var out, stderr bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		i.t.Fatalf("%s %s: %v\n%s%s", program, strings.Join(args, " "), err, &out, &stderr)
	}
	return out.String()
}

// startDaemon starts musterd with args and returns its PID. The daemon is stopped when the test
// ends.
func (i *install) startDaemon(name string, args ...string) int {
	i.t.Helper()
	log, err := os.Create(filepath.Join(i.dir, name+".log"))
	if err != nil {
		i.t.Fatal(err)
	}
	cmd := exec.Command("sh", append([]string{"-c", `umask 077; exec "$0" "$@"`, filepath.Join(i.bin, "musterd")}, args...)...)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.Dir = i.dir
	if err := cmd.Start(); err != nil {
		i.t.Fatal(err)
	}
	log.Close()
	i.t.Cleanup(func() {
		cmd.Process.Signal(os.Interrupt)
		cmd.Wait()
		if i.t.Failed() {
			text, _ := os.ReadFile(log.Name())
			i.t.Logf("%s:\n%s", name, text)
		}
	})
	return cmd.Process.Pid
}

// TestInstall_ManualSetup follows docs/admin/secrets.md: it sets up a certificate authority,
// a controller, the agent on the controller's host and a node that joins with a token, and then
// runs a job. As root, the controller switches to a dedicated user. The controller's first address
// is unreachable, and the daemons run with umask 077.
func TestInstall_ManualSetup(t *testing.T) {
	dir, err := os.MkdirTemp("", "muster-install-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	me, err := osuser.Current()
	if err != nil {
		t.Fatal(err)
	}
	i := &install{t: t, bin: cluster.BinDir(t), dir: dir, socket: filepath.Join(dir, "admin.sock")}
	port := ports.Reserve(t)
	file := filepath.Join(dir, "cluster.toml")
	text := fmt.Sprintf("name = \"byhand\"\n[[controller]]\nname = \"c1\"\naddresses = [\"::1\", \"127.0.0.1\"]\ndata_dir = \"lib/c1-data\"\nbind = \"127.0.0.1\"\nport = %d\n"+
		"[[node]]\nnames = \"n1\"\naddresses = [\"127.0.0.2\", \"127.0.0.3\"]\nbind = \"127.0.0.3\"\ndata_dir = \"n1-data\"\n"+
		"cpus = 1\nmemory = \"100M\"\n[[partition]]\nname = \"debug\"\nnodes = \"n1\"\ndefault = true\n[policy]\nadministrators = [%q]\n", port, me.Username)
	controller := me.Uid
	if os.Geteuid() == 0 {
		text = "user = \"nobody\"\n" + text
		controller = strconv.Itoa(nobody)
	}
	if err := errors.Join(os.WriteFile(file, []byte(text), 0o644), os.Chmod(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	i.run("", "muster", "certs", "init", "--cluster", "byhand", "--output", "ca")
	i.run("", "muster", "certs", "issue", "--ca", "ca", "--role", "controller", "--name", "c1", "--output", "etc/c1-certs")
	address := fmt.Sprintf("127.0.0.1:%d", port)
	ctld := i.startDaemon("ctld", "ctld", "--bootstrap", "--name", "c1", "--conf", file, "--certs", "etc/c1-certs")
	i.startDaemon("agent", "noded", "--login", "--name", "c1", "--certs", "etc/c1-certs", "--controllers", address, "--socket", i.socket, "--data", "agent-data")
	poll.Until(i.t, "a leader is elected", func() bool {
		return exec.Command("env", "MUSTER_SOCKET="+i.socket, filepath.Join(i.bin, "scontrol"), "ping").Run() == nil
	})
	if status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", ctld)); err != nil || !strings.Contains(string(status), strings.Repeat("\t"+controller, 4)+"\n") {
		t.Errorf("controller's UIDs are not all %s: %v\n%s", controller, err, status)
	}
	token := i.run("", "muster", "token", "create", "--names", "n1")
	i.run(token, "muster", "join", "--controllers", address, "--name", "n1", "--no-start", "--dir", "n1")
	saved, err := os.ReadFile(filepath.Join(dir, "n1/host.json"))
	for _, want := range []string{`"127.0.0.3"`, "6818", `"n1-data"`, "[::1]", address} {
		if !strings.Contains(string(saved), want) {
			t.Errorf("muster join has not saved %s from cluster.toml: %v\n%s", want, err, saved)
		}
	}
	i.t.Cleanup(i.killShepherd)
	i.startDaemon("noded", "noded", "--name", "n1", "--certs", "n1/certs", "--controllers", address, "--socket", filepath.Join(dir, "n1.sock"), "--data", "n1-data")
	poll.Until(i.t, "n1 is idle", func() bool { return i.run("", "sinfo", "-h", "-N", "-o", "%N %T") == "n1 idle\n" })
	out := i.run("", "srun", "-n1", "sh", "-c", "echo here: $SLURMD_NODENAME; \"$0\" -ho %o", filepath.Join(i.bin, "sinfo"))
	if out != "here: n1\n127.0.0.2\n" {
		t.Errorf("the job printed %q", out)
	}
	poll.Until(i.t, "n1 has a LastBusyTime", func() bool { return strings.Contains(i.run("", "scontrol", "show", "node"), "LastBusyTime=2") })
	if host := i.run("", "sacctmgr", "-nP", "show", "cluster", "format=controlhost"); host != "::1\n" {
		t.Errorf("got control host %q, want ::1", host)
	}
	if out, err := i.runAsUser("srun", "true"); err != nil {
		t.Errorf("srun as an unprivileged user: %v: %s", err, out)
	}
	if used := i.run("", "muster", "token", "list"); !strings.Contains(used, "1 of 1") {
		t.Errorf("token list does not show the token as used:\n%s", used)
	}
	i.checkRemoteHost(address)
}

// killShepherd kills the shepherd, which outlives noded. It must run after noded has exited.
func (i *install) killShepherd() {
	data := filepath.Join(i.dir, "n1-data")
	text, err := os.ReadFile(filepath.Join(data, "shepherd.pid"))
	if err != nil {
		return // the test failed before a shepherd started
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err == nil {
		err = syscall.Kill(pid, syscall.SIGKILL)
	}
	if err != nil {
		i.t.Errorf("kill shepherd %q: %v", text, err)
	}
}

// checkRemoteHost joins a host outside the cluster and checks that its users need a token.
func (i *install) checkRemoteHost(address string) {
	i.t.Helper()
	token := i.run("", "muster", "token", "create", "--role", "remote", "--names", "laptop")
	i.run(token, "muster", "join", "--controllers", address, "--name", "laptop", "--no-start", "--dir", "laptop")
	socket := filepath.Join(i.dir, "laptop.sock")
	i.startDaemon("laptop", "noded", "--login", "--name", "laptop", "--certs", "laptop/certs", "--controllers", address, "--socket", socket, "--data", "laptop-data")
	poll.Until(i.t, "the remote host's agent listens", func() bool {
		_, err := os.Stat(socket)
		return err == nil
	})
	out, err := i.runAsUser("scontrol", "token", "lifespan=60")
	jwt, ok := strings.CutPrefix(strings.TrimSpace(out), "SLURM_JWT=")
	if err != nil || !ok {
		i.t.Fatalf("scontrol token: %v: %s", err, out)
	}
	i.socket = socket
	if out, err := i.runAsUser("squeue"); err == nil || !strings.Contains(out, "scontrol token") {
		i.t.Errorf("squeue without a token: %v: %s", err, out)
	}
	i.t.Setenv("SLURM_JWT", jwt)
	if out, err := i.runAsUser("sbatch", "--hold", "--output=/dev/null", "--wrap=true"); err != nil || !strings.HasPrefix(out, "Submitted batch job") {
		i.t.Errorf("sbatch with a token: %v: %s", err, out)
	}
}

// runAsUser runs a Slurm command as an unprivileged user and returns its combined output. It first
// copies the binary to a directory that every user can read.
func (i *install) runAsUser(program string, args ...string) (string, error) {
	i.t.Helper()
	binary := filepath.Join(i.dir, "muster-cmds")
	if text, err := os.ReadFile(filepath.Join(i.bin, "muster-cmds")); err != nil {
		i.t.Fatal(err)
	} else if err := os.WriteFile(binary, text, 0o755); err != nil {
		i.t.Fatal(err)
	}
	cmd := exec.Command(binary, append([]string{program}, args...)...)
	cmd.Env = append(os.Environ(), "MUSTER_SOCKET="+i.socket)
	cmd.Dir = "/tmp"
	if os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}
