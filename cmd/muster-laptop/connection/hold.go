package connection

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/api/laptop"
	"muster/internal/duplex"
	"muster/internal/version"
)

// maxSilence is the time after which a connection counts as lost.
const maxSilence = 20 * time.Second

// loggedIn is the line that says that ssh has no more prompts. From then on, the user's profile gets maxProfileTime.
const (
	loggedIn       = "muster-logged-in"
	maxProfileTime = time.Minute
)

// loginShell runs a command with the user's login environment, whichever shell parses it. csh cannot combine -l and -c.
const loginShell = `sh -c 'echo ` + loggedIn + `; case $SHELL in *csh) s=sh;; *) s=$SHELL;; esac; exec "$s" -lc "exec %s %s"'`

// sshArgs returns the arguments of ssh. Its first value for an option counts, so these override the user's. They only
// turn off what is meant for an interactive login.
func (o *order) sshArgs() []string {
	args := []string{"-T", "-x", "-oRemoteCommand=none", "-oClearAllForwardings=yes", "-oControlMaster=no"}
	if !o.HasTerminal {
		args = append(args, "-oBatchMode=yes")
	}
	return slices.Concat(args, o.Options, []string{"--", o.Host, fmt.Sprintf(loginShell, o.Program, laptop.ServeCommand)})
}

// reporter writes to the command that has started this process, until the last report.
type reporter struct {
	mu       sync.Mutex
	out      io.Writer
	hasEnded bool
}

func (r *reporter) send(line report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.hasEnded {
		json.NewEncoder(r.out).Encode(line) // if the command is gone, its order ends too
	}
	r.hasEnded = r.hasEnded || line.IsReady || line.Problem != ""
}

func (r *reporter) Write(text []byte) (int, error) {
	r.send(report{Text: string(text)})
	return len(text), nil
}

// Hold is the background process. It returns when the connection has ended, and the process must then exit.
func Hold(in io.Reader, out io.Writer) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	r := &reporter{out: out}
	if err := hold(in, r); err != nil {
		r.send(report{Problem: err.Error()})
	}
}

func hold(in io.Reader, r *reporter) error {
	var o order
	if err := json.NewDecoder(in).Decode(&o); err != nil {
		return err
	}
	cmd := exec.Command("ssh", o.sshArgs()...)
	cmd.SysProcAttr = ownGroup()
	cmd.Stderr = r
	cmd.WaitDelay = time.Second // a ProxyCommand may outlive it
	input, inErr := cmd.StdinPipe()
	output, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("%w; install OpenSSH", err)
	}
	abandoned, abandon := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, in)
		abandon()
	}()
	killed := make(chan struct{})
	keep := context.AfterFunc(abandoned, func() {
		killTree(cmd.Process) // the prompt may be that of a jump host's ssh
		close(killed)
	})
	h := &holder{watched: laptop.Watched{Reader: output}, spare: make(chan *Command)}
	isSlow := func() bool { return false }
	err := h.start(o.Socket, input, func() {
		timer := time.AfterFunc(maxProfileTime, func() { killTree(cmd.Process) })
		isSlow = func() bool { return !timer.Stop() }
	})
	if isSlow() {
		err = errors.New("your login profile there has not finished in a minute; let it start another shell or ask questions only in a terminal")
	}
	if !keep() {
		<-killed
		return errors.New("interrupted")
	}
	if err == nil {
		r.send(report{IsReady: true})
		h.serve()
	}
	// The end of its input lets ssh end by itself, with its jump hosts, unless the network is gone.
	input.Close()
	defer time.AfterFunc(time.Second, func() { killTree(cmd.Process) }).Stop()
	cmd.Wait()
	if noise, ok := errors.AsType[*noGreetingError](err); ok {
		r.Write([]byte(noise.output))
		if cmd.ProcessState.ExitCode() == 255 {
			return errors.New("ssh has failed" + o.terminalHint())
		}
		return fmt.Errorf("%s %s does not run there; it needs Muster 0.2 or later, and muster login --program PATH if that is not on your PATH",
			o.Program, laptop.ServeCommand)
	}
	return err
}

func (o *order) terminalHint() string {
	if o.HasTerminal {
		return ""
	}
	return "; if it needs a password or code, run muster login in a terminal"
}

// noGreetingError means that the output of ssh has ended before the server's greeting.
type noGreetingError struct{ output string }

func (*noGreetingError) Error() string { return "the login host has not answered" }

// awaitGreeting skips what the user's profile prints, and checks the server's version.
func awaitGreeting(output *bufio.Reader, onLogin func()) error {
	const maxNoise = 4 << 10
	var noise string
	for {
		line, err := output.ReadSlice('\n')
		if strings.HasSuffix(string(line), loggedIn+"\n") {
			onLogin()
			continue
		}
		var protocol int
		var release string
		if _, err := fmt.Sscanf(string(line), laptop.Greeting, &protocol, &release); err == nil {
			if protocol != laptop.Version {
				return fmt.Errorf("it has Muster %.20q, with which this program of release %s does not work; install the one of that release", release, version.Number)
			}
			return nil
		}
		noise += string(line)
		noise = noise[max(0, len(noise)-maxNoise):]
		if err != nil && err != bufio.ErrBufferFull {
			return &noGreetingError{output: strings.TrimLeft(noise, "\n")}
		}
	}
}

// holder passes the channels of commands on to the login host.
type holder struct {
	watched  laptop.Watched
	remote   *ssh.Client
	listener *net.UnixListener
	spare    chan *Command
	logout   func()
}

func (h *holder) start(socket string, input io.WriteCloser, onLogin func()) (err error) {
	output := bufio.NewReaderSize(&h.watched, 64<<10)
	if err := awaitGreeting(output, sync.OnceFunc(onLogin)); err != nil {
		return err
	}
	if h.remote, err = laptop.Connect(duplex.Pipes{Reader: output, WriteCloser: input}); err != nil {
		return err
	}
	h.listener, err = listen(socket)
	return err
}

// listen replaces a socket. The caller of connect holds the lock for that.
func listen(socket string) (*net.UnixListener, error) {
	os.Remove(socket) // if it remains, the listener fails
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		return nil, fmt.Errorf("%w; set XDG_STATE_HOME to a local directory with a short path", err)
	}
	listener.SetUnlinkOnClose(false) // by then, it may be that of the next process
	return listener, nil
}

// serve returns when the connection is lost or the user logs out. Its goroutines end with the process.
func (h *holder) serve() {
	defer h.listener.Close()
	ended, end := context.WithCancel(context.Background())
	h.logout = end
	go func() {
		h.watched.KeepAlive(h.remote, maxSilence)
		end()
	}()
	go func() {
		for c, err := h.openCommand(); err == nil; c, err = h.openCommand() {
			h.spare <- c
		}
	}()
	go func() {
		for {
			conn, err := h.listener.Accept()
			if err != nil {
				time.Sleep(time.Second) // the process is out of descriptors until a command ends
				continue
			}
			go h.serveCommand(conn)
		}
	}()
	<-ended.Done()
}

func (h *holder) openCommand() (*Command, error) {
	channel, requests, err := h.remote.OpenChannel(laptop.CommandChannel, nil)
	return &Command{Channel: channel, Requests: requests}, err
}

func (h *holder) serveCommand(conn net.Conn) {
	_, channels, err := laptop.Accept(conn)
	if err != nil {
		return
	}
	for request := range channels {
		switch request.ChannelType() {
		case logoutChannel:
			h.logout()
		case laptop.CommandChannel:
			go h.relayCommand(request)
		default:
			go h.relayTunnel(request)
		}
	}
}

// takeSpare returns a channel without a round trip if it can. After a silence, as when the laptop has slept, the round
// trip keeps a submission out of a dead connection, in which its fate would be unknown.
func (h *holder) takeSpare() (*Command, error) {
	if h.watched.Silence() < laptop.PingInterval+time.Second {
		select {
		case c := <-h.spare:
			return c, nil
		default:
		}
	}
	return h.openCommand()
}

func (h *holder) relayCommand(request ssh.NewChannel) {
	remote, err := h.takeSpare()
	if err != nil { // the command connects again when this process has ended
		h.logout()
		return
	}
	local, requests, err := request.Accept()
	if err != nil {
		remote.Close()
		return
	}
	defer local.Close()
	go func() {
		io.Copy(remote, local)
		remote.CloseWrite()
	}()
	go func() {
		relayRequests(remote, requests)
		remote.Close()
	}()
	var outputs sync.WaitGroup
	outputs.Go(func() { io.Copy(local, remote) })
	outputs.Go(func() { io.Copy(local.Stderr(), remote.Stderr()) })
	relayRequests(local, remote.Requests)
	outputs.Wait()
}

// relayRequests passes on requests, none of which wants a reply, until their channel is closed.
func relayRequests(to ssh.Channel, requests <-chan *ssh.Request) {
	for r := range requests {
		to.SendRequest(r.Type, false, r.Payload)
	}
}

func (h *holder) relayTunnel(request ssh.NewChannel) {
	remote, remoteRequests, err := h.remote.OpenChannel(request.ChannelType(), request.ExtraData())
	if err != nil {
		request.Reject(ssh.ConnectionFailed, err.Error())
		return
	}
	go ssh.DiscardRequests(remoteRequests)
	local, requests, err := request.Accept()
	if err != nil {
		remote.Close()
		return
	}
	duplex.JoinChannel(local, requests, remote)
}
