package remote

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// TestMain lets scripts use the test binary as "peer serve FILE", an echo server that writes its port to FILE, and as
// "peer call PORT", which sends its input and prints the answer.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "peer" {
		os.Exit(m.Run())
	}
	if os.Args[1] == "call" {
		conn, err := net.Dial("tcp", "127.0.0.1:"+os.Args[2])
		if err != nil {
			log.Fatal(err)
		}
		go func() {
			io.Copy(conn, os.Stdin)
			conn.(*net.TCPConn).CloseWrite()
		}()
		io.Copy(os.Stdout, conn) // a refused connection has no answer
		return
	}
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err == nil {
		err = os.WriteFile(os.Args[2], fmt.Append(nil, listener.Addr().(*net.TCPAddr).Port), 0o644)
	}
	for err == nil {
		var conn net.Conn
		if conn, err = listener.Accept(); err == nil {
			go func() {
				io.Copy(conn, conn)
				conn.Close()
			}()
		}
	}
	log.Fatal(err)
}

const siteConfig = `
[[node]]
names = "n[1-2]"
cpus = 8
memory = 8000
gres = ["gpu:4"]
[policy]
def_mem_per_cpu = 500
gpu_node_reserves = false # most jobs here use no GPU
[containers]
insecure_registries = ["127.0.0.1"]
[timers]
unkillable_step_timeout = "3s"
`

// shell runs command lines as one user, in a directory that all users share.
type shell struct {
	t       *testing.T
	cluster *cluster.Cluster
	user    string
	dir     string
	timeout time.Duration // of each command line
}

// newShell starts a cluster.
func newShell(t *testing.T, userName string) shell {
	sh := shell{t: t, user: userName, dir: cluster.SharedDir(t), timeout: 2 * time.Minute}
	program, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	sh.write("peer", string(program))
	sh.write("cluster.toml", siteConfig)
	sh.cluster = cluster.Up(t, "--controllers", "1", "--conf", filepath.Join(sh.dir, "cluster.toml"))
	return sh
}

func (sh shell) in(t *testing.T) shell {
	sh.t = t
	return sh
}

func (sh shell) as(userName string) shell {
	sh.user = userName
	return sh
}

func (sh shell) write(name, text string) {
	sh.t.Helper()
	if err := os.WriteFile(filepath.Join(sh.dir, name), []byte(text), 0o755); err != nil {
		sh.t.Fatal(err)
	}
}

func (sh shell) command(line string) *exec.Cmd {
	sh.t.Helper()
	account, err := user.Lookup(sh.user)
	if err != nil {
		sh.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(sh.t.Context(), sh.timeout)
	sh.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "/bin/sh", "-ec", line)
	cmd.Dir = sh.dir
	cmd.Env = append(sh.cluster.Env(), "HOME="+sh.dir, "SHELL=/bin/sh", "TMPDIR=/tmp", "PATH="+sh.dir+":"+sh.cluster.Bin+":/usr/bin:/bin")
	cmd.WaitDelay = time.Second
	uid, _ := strconv.Atoi(account.Uid)
	gid, _ := strconv.Atoi(account.Gid)
	if uid != os.Getuid() {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
	}
	return cmd
}

// run returns the output of a command line that must succeed.
func (sh shell) run(line string) string {
	sh.t.Helper()
	cmd := sh.command(line)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		sh.t.Fatalf("%s: %v\n%s%s", line, err, out, stderr.String())
	}
	return strings.TrimSpace(strings.ReplaceAll(string(out), "\r", ""))
}

func (sh shell) expect(line, want string) {
	sh.t.Helper()
	if got := sh.run(line); got != want {
		sh.t.Errorf("%s\ngot:\n%s\nwant:\n%s", line, got, want)
	}
}

func (sh shell) expectFailure(line string, status int, message string) {
	sh.t.Helper()
	cmd := sh.command(line)
	out, _ := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != status || !strings.Contains(string(out), message) {
		sh.t.Errorf("%s\ngot status %d and:\n%s\nwant status %d and %q", line, got, out, status, message)
	}
}

// startServer runs an echo server as a job, and returns the job's ID and the port.
func (sh shell) startServer(name, options string) (id, port string) {
	sh.t.Helper()
	id = sh.run(`SUBMITTED_WITH=this sbatch --parsable -J ` + name + ` ` + options + ` --wrap 'exec peer serve port.$SLURM_JOB_ID'`)
	poll.Until(sh.t, "job "+id+" to listen", func() bool {
		text, _ := os.ReadFile(filepath.Join(sh.dir, "port."+id))
		port = string(text)
		return port != ""
	})
	return id, port
}

// process is a command line that runs in the background.
type process struct {
	t     *testing.T
	cmd   *exec.Cmd
	lines *bufio.Scanner // of both output streams
}

func (sh shell) start(line string) *process {
	sh.t.Helper()
	p := &process{t: sh.t, cmd: sh.command("exec " + line + " 2>&1")}
	out, err := p.cmd.StdoutPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		sh.t.Fatal(err)
	}
	sh.t.Cleanup(func() { p.cmd.Wait() })
	p.lines = bufio.NewScanner(out)
	return p
}

// await returns what follows text in the next line that contains it.
func (p *process) await(text string) string {
	p.t.Helper()
	var skipped []string
	for p.lines.Scan() {
		if _, rest, ok := strings.Cut(p.lines.Text(), text); ok {
			return rest
		}
		skipped = append(skipped, p.lines.Text())
	}
	p.t.Fatalf("%s ended without printing %q:\n%s", p.cmd, text, strings.Join(skipped, "\n"))
	return ""
}

func (p *process) expectStatus(want int) {
	p.t.Helper()
	p.cmd.Wait()
	if got := p.cmd.ProcessState.ExitCode(); got != want {
		p.t.Errorf("%s: got status %d, want %d", p.cmd, got, want)
	}
}

// forward starts muster port-forward and returns its local port.
func (sh shell) forward(job, port string) (*process, string) {
	sh.t.Helper()
	p := sh.start("muster port-forward " + job + " 0:" + port)
	local, _, _ := strings.Cut(p.await("Forwarding localhost:"), " ")
	return p, local
}
