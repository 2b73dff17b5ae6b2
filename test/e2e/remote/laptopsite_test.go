//go:build full

package remote

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"muster/test/framework/checkout"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
	"muster/test/framework/ports"
)

// secondFactor is the password that both hosts want besides a key.
const (
	secondFactor     = "314159"
	secondFactorHash = "$6$muster$4mJyh3.KUdQi5FJUsVbGBxOF176fjWBVwbvcaVX3QxgX.kkpQvel2rCuUoU1jBzcHzaQDD8NYKtp/2vDRjgBn."
)

// serverConfig takes the port and the test's directory.
const serverConfig = `ListenAddress 127.0.0.1:%d
HostKey %s/hostkey
AuthorizedKeysFile %[2]s/authorized_keys
AuthenticationMethods publickey,password
StrictModes no
PidFile none
`

// laptopConfig takes the laptop's home directory, the user, and the ports of the jump host and the login host. Its
// RemoteCommand and RequestTTY are meant for interactive logins.
const laptopConfig = `Host jump
    Port %[3]d
Host login
    Port %[4]d
    ProxyJump jump
    RequestTTY force
    RemoteCommand tmux
Host *
    HostName 127.0.0.1
    User %[2]s
    IdentityFile %[1]s/key
    UserKnownHostsFile %[1]s/known_hosts
`

// jupyterPrefix is where test/packages.sh installs JupyterLab for root.
const jupyterPrefix = "/var/cache/muster-tests/serving"

// laptopSite is a cluster whose login host is behind a jump host, both with OpenSSH's server.
type laptopSite struct {
	shell
	network   *network // between the laptops and the jump host
	loginPort int
}

// laptop is a user's own computer, and her account on the cluster.
type laptop struct {
	shell         // on the cluster
	home, copyDir string
}

func newLaptopSite(t *testing.T) *laptopSite {
	users := []string{cluster.OrdinaryUser(t), cluster.SecondUser(t)}
	for _, program := range []string{"/usr/sbin/sshd", "/usr/bin/ssh", "git"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed; make test-full installs it as root", program)
		}
	}
	s := &laptopSite{shell: newShell(t, "root")}
	build := exec.Command("go", "build", "-o", filepath.Join(s.dir, "laptop-bin", "muster"), "./cmd/muster-laptop")
	build.Dir = checkout.Root(t)
	build.Env = append(build.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the laptop's program: %v\n%s", err, out)
	}
	// Only the servers see these accounts. The machine's own have neither a shell nor a home.
	passwd := s.run("grep -e ^root: -e ^sshd: /etc/passwd") + "\n"
	var shadow string
	for _, name := range users {
		account, err := user.Lookup(name)
		must(t, err)
		passwd += fmt.Sprintf("%s:x:%s:%s::%s/%[1]s:/bin/bash\n", name, account.Uid, account.Gid, s.dir)
		shadow += name + ":" + secondFactorHash + ":::::::\n"
	}
	s.write("passwd", passwd)
	s.write("shadow", shadow)
	s.run("mkdir -p /run/sshd; ssh-keygen -q -t ed25519 -N '' -f hostkey; touch authorized_keys; chmod -R a+rX laptop-bin authorized_keys")
	jumpPort := ports.Reserve(t)
	s.loginPort = jumpPort + 1
	servers := s.shell
	servers.timeout = time.Hour
	for name, port := range map[string]int{"jump": jumpPort, "login": s.loginPort} {
		s.write(name+".conf", fmt.Sprintf(serverConfig, port, s.dir))
		servers.start(`unshare -m sh -c 'mount --bind passwd /etc/passwd && mount --bind shadow /etc/shadow &&
			exec /usr/sbin/sshd -D -E $PWD/` + name + `.log -f $PWD/` + name + `.conf'`)
		poll.Until(t, name+" to listen", func() bool {
			log, _ := os.ReadFile(filepath.Join(s.dir, name+".log"))
			return strings.Contains(string(log), "listening")
		})
	}
	s.network = newNetwork(t, fmt.Sprint("127.0.0.1:", jumpPort))
	return s
}

// newLaptop gives a user a laptop with the empty folder model, and a home on the cluster with a talkative profile.
func (s *laptopSite) newLaptop(name string) laptop {
	l := laptop{shell: s.as(name), home: filepath.Join(s.dir, "laptop-"+name), copyDir: filepath.Join(s.dir, name, "projects/model")}
	l.run("mkdir -m 755 " + name + " " + l.home + " " + l.home + "/model; ssh-keygen -q -t ed25519 -N '' -f " + l.home + "/key")
	s.run("cat " + l.home + "/key.pub >>authorized_keys")
	s.write(name+"/.profile", fmt.Sprintf("printf 'Welcome'\nexport FROM_PROFILE=yes MUSTER_SOCKET=%s PATH=%s:%s:$PATH:%s/bin\n",
		s.cluster.Socket(), s.dir, s.cluster.Bin, jupyterPrefix))
	s.write("laptop-"+name+"/config", fmt.Sprintf(laptopConfig, l.home, name, s.network.port, s.loginPort))
	s.t.Cleanup(func() {
		logout := exec.Command("/bin/sh", "-c", l.here("muster logout"))
		logout.SysProcAttr = cluster.AsUser(s.t, name)
		if out, err := logout.CombinedOutput(); err != nil {
			s.t.Errorf("muster logout: %v\n%s", err, out)
		}
	})
	return l
}

func (l laptop) in(t *testing.T) laptop {
	l.t = t
	return l
}

// here returns a command line that runs line in the laptop's project, with nothing of the cluster and no terminal.
func (l laptop) here(line string) string {
	return l.environment() + " setsid -w sh -ec '" + strings.ReplaceAll(line, "'", `'\''`) + "'"
}

// expectOutput runs line in the laptop's project, and checks that its two streams hold each of the texts.
func (l laptop) expectOutput(line string, texts ...string) {
	l.t.Helper()
	output := l.run(l.here("exec 2>&1; " + line))
	for _, text := range texts {
		if !strings.Contains(output, text) {
			l.t.Errorf("%s: want %q in:\n%s", line, text, output)
		}
	}
}

func (l laptop) environment() string {
	return fmt.Sprintf("env -i -C %s/model HOME=%[1]s SHELL=/bin/sh TERM=vt100 PATH=%[2]s/laptop-bin:%[2]s:/usr/bin:/bin", l.home, l.dir)
}

// terminal is a command that runs in a terminal of the laptop.
type terminal struct {
	process
	master *os.File
	output *bufio.Reader
}

func (l laptop) startInTerminal(line string) *terminal {
	l.t.Helper()
	cmd := l.command("exec " + l.environment() + " " + line)
	master, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 24, Cols: 80})
	must(l.t, err)
	l.t.Cleanup(func() {
		master.Close()
		cmd.Wait()
	})
	return &terminal{process: process{t: l.t, cmd: cmd}, master: master, output: bufio.NewReader(master)}
}

// answer waits for text, and then types.
func (term *terminal) answer(text, keys string) {
	term.t.Helper()
	for shown := ""; !strings.HasSuffix(shown, text); {
		next, err := term.output.ReadByte()
		if err != nil {
			term.t.Fatalf("%s ended without showing %q:\n%s", term.cmd, text, shown)
		}
		shown += string(next)
	}
	io.WriteString(term.master, keys)
}

func (term *terminal) giveCodes() {
	term.t.Helper()
	term.answer("password: ", secondFactor+"\n")
	term.answer("password: ", secondFactor+"\n")
}

func (l laptop) logInForTheFirstTime() {
	l.t.Helper()
	term := l.startInTerminal("muster login -F ../config login")
	for range 2 {
		term.answer("[fingerprint])? ", "yes\n")
		term.answer("password: ", secondFactor+"\n")
	}
	term.answer("Connected to login.", "")
	term.expectStatus(0)
}

func (l laptop) logInAgain() {
	l.t.Helper()
	term := l.startInTerminal("muster login")
	term.giveCodes()
	term.expectStatus(0)
}

// network relays TCP connections, and can delay, drop and cut them.
type network struct {
	port         int
	delay        atomic.Int64 // in each direction
	dropsAnswers atomic.Bool
	dropsAll     atomic.Bool
	uploaded     atomic.Int64
	conns        sync.Map
}

func newNetwork(t *testing.T, target string) *network {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	n := &network{port: listener.Addr().(*net.TCPAddr).Port}
	t.Cleanup(func() {
		listener.Close()
		n.cut()
	})
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", target)
			if err != nil {
				client.Close()
				continue
			}
			n.conns.Store(client, server)
			go n.carry(server, client, true)
			go n.carry(client, server, false)
		}
	}()
	return n
}

func (n *network) carry(to, from net.Conn, isUpload bool) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 4096)
	defer close(packets)
	go func() {
		for p := range packets {
			time.Sleep(time.Until(p.due))
			to.Write(p.data)
		}
		if !n.dropsAll.Load() {
			to.Close()
		}
	}()
	for {
		data := make([]byte, 32<<10)
		size, err := from.Read(data)
		if err != nil {
			return
		}
		if isUpload {
			n.uploaded.Add(int64(size))
		}
		if !n.dropsAll.Load() && (isUpload || !n.dropsAnswers.Load()) {
			packets <- packet{data[:size], time.Now().Add(time.Duration(n.delay.Load()))}
		}
	}
}

// cut closes all connections. New ones work.
func (n *network) cut() {
	n.conns.Range(func(client, server any) bool {
		client.(net.Conn).Close()
		server.(net.Conn).Close()
		return true
	})
	n.dropsAnswers.Store(false)
	n.dropsAll.Store(false)
}

// startHere starts a command of the laptop that signals reach.
func (l laptop) startHere(line string) *process { return l.start(l.environment() + " " + line) }

func (p *process) interrupt() { p.cmd.Process.Signal(syscall.SIGINT) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
