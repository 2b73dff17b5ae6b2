package connection

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"muster/internal/english"
)

// PromptVariable is set when ssh runs this program as its SSH_ASKPASS. It names the socket of the waiting command.
const PromptVariable = "MUSTER_PROMPT_SOCKET"

// prompt is a question of ssh.
type prompt struct {
	Text string
	Kind string // the value of SSH_ASKPASS_PROMPT: "confirm", "none" for a notice, or ""
}

// Ask is SSH_ASKPASS. The ssh of the background process has no terminal, so it asks on that of the waiting command.
func Ask(text string, out io.Writer) error {
	var answer string
	conn, err := net.Dial("unix", os.Getenv(PromptVariable))
	if err == nil {
		defer conn.Close()
		json.NewEncoder(conn).Encode(prompt{Text: text, Kind: os.Getenv("SSH_ASKPASS_PROMPT")}) // if that fails, so does the answer
		err = json.NewDecoder(conn).Decode(&answer)
	}
	if err != nil {
		time.Sleep(10 * time.Second) // ssh would send an empty password; the background process is about to kill it
		return err
	}
	_, err = fmt.Fprintln(out, answer)
	return err
}

// promptServer answers Ask.
type promptServer struct {
	listener *net.UnixListener
	in, out  *os.File // nil without a terminal
	saved    *term.State
	failed   chan error
}

func servePrompts(socket string) (*promptServer, error) {
	listener, err := listen(socket)
	if err != nil {
		return nil, err
	}
	s := &promptServer{listener: listener, failed: make(chan error, 1)}
	in, inErr := os.OpenFile(terminalInput, os.O_RDWR, 0)
	out, outErr := os.OpenFile(terminalOutput, os.O_RDWR, 0)
	if inErr == nil && outErr == nil {
		s.in, s.out = in, out
	}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			if err := s.answer(conn); err != nil {
				s.failed <- err
				return
			}
			conn.Close()
		}
	}()
	if s.hasTerminal() {
		s.saved, _ = term.GetState(int(in.Fd())) // nil leaves it as it is
	}
	return s, nil
}

func (s *promptServer) hasTerminal() bool { return s.in != nil }

// environment returns the variables that lead ssh, and that of a jump host, to Ask.
func (s *promptServer) environment(self string) []string {
	env := []string{"SSH_ASKPASS=" + self, "SSH_ASKPASS_REQUIRE=force", PromptVariable + "=" + s.listener.Addr().String()}
	if os.Getenv("DISPLAY") == "" { // before 8.4, OpenSSH asks only if there is one
		env = append(env, "DISPLAY=none")
	}
	return env
}

func (s *promptServer) answer(conn net.Conn) (err error) {
	var p prompt
	if json.NewDecoder(conn).Decode(&p) != nil { // ssh ends a notice when it likes
		return nil
	}
	text := english.PrintableLines(strings.ReplaceAll(p.Text, "\r", ""))
	var answer []byte
	switch {
	case p.Kind == "none":
		fmt.Fprintln(os.Stderr, text)
	case !s.hasTerminal():
		return fmt.Errorf("ssh asks %q, but there is no terminal; run muster login in one", strings.TrimSpace(text))
	case p.Kind == "confirm" || strings.Contains(text, "(yes/no"): // ssh does not say whether an answer is a secret
		fmt.Fprint(s.out, text)
		_, err = fmt.Fscanln(s.in, &answer)
	default:
		fmt.Fprint(s.out, text)
		answer, err = term.ReadPassword(int(s.in.Fd()))
		fmt.Fprintln(s.out)
	}
	if err != nil {
		return errors.Join(errors.New("ssh has got no answer"), err)
	}
	json.NewEncoder(conn).Encode(string(answer)) // ssh reports its own end
	return nil
}

func (s *promptServer) close() {
	s.listener.Close()
	if s.saved == nil {
		return
	}
	// A command in the background would be stopped if it set the terminal's state needlessly.
	if now, err := term.GetState(int(s.in.Fd())); err == nil && *now != *s.saved {
		term.Restore(int(s.in.Fd()), s.saved)
	}
}
