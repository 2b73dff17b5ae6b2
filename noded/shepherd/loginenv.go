package shepherd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"muster/internal/shellword"
)

// LoginEnvCommand is the muster-shepherd subcommand that runs a login shell and writes the shell's environment
// to ControlFD, as NUL-terminated entries. If it fails, it writes the reason there. Its arguments are the user's
// name, home directory and shell. Without arguments, it is the command that this shell runs.
const LoginEnvCommand = "login-env"

// MaxLoginEnvBytes bounds the output of a login shell, including its environment.
const MaxLoginEnvBytes = 1 << 20

// These enclose the environment in the shell's output, to which the login scripts may add anything. It cannot be
// passed on another descriptor, because csh closes those.
const (
	envStart = "\x00muster-login-env-start\x00"
	envEnd   = "\x00muster-login-env-end\x00"
)

// BaseLoginEnv returns the variables that login(1) sets before it runs the shell.
func BaseLoginEnv(user, home, shell string) []string {
	return []string{"HOME=" + home, "SHELL=" + cmp.Or(shell, "/bin/sh"), "USER=" + user, "LOGNAME=" + user, "PATH=/usr/local/bin:/usr/bin:/bin"}
}

// LoginEnvMain implements LoginEnvCommand; args are the arguments that follow it. It returns an exit code.
func LoginEnvMain(args []string) int {
	if len(args) != 3 {
		fmt.Print(envStart, strings.Join(os.Environ(), "\x00"), envEnd)
		return 0
	}
	unix.CloseOnExec(ControlFD)
	control := os.NewFile(ControlFD, "control")
	env, err := readLoginEnv(args[0], args[1], args[2])
	if err != nil {
		fmt.Fprint(control, err)
		return 1
	}
	if _, err := control.Write(append(env, 0)); err != nil {
		return 1
	}
	return 0
}

func readLoginEnv(user, home, shell string) ([]byte, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	system, _ := os.ReadFile("/etc/environment") // optional
	env := append(BaseLoginEnv(user, home, shell), parseEnvironmentFile(string(system))...)
	// Some sites keep users from logging in to nodes by their shell. Jobs still need /etc/profile.
	if _, err := exec.LookPath(shell); err != nil || slices.Contains([]string{"nologin", "false"}, filepath.Base(shell)) {
		shell = "/bin/sh"
	}
	_ = os.Chdir(home) // like su(1), stay in / if there is none
	cmd := exec.Command(shell, "-c", shellword.Quote(self)+" "+LoginEnvCommand)
	cmd.Args[0] = "-" + filepath.Base(shell)
	cmd.Env = env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	defer unix.Kill(-cmd.Process.Pid, unix.SIGKILL) // with whatever the login scripts have left in the background
	result, err := cutEnvironment(out)
	if err != nil {
		return nil, fmt.Errorf("the login shell %s %w", shell, err)
	}
	return result, nil
}

// cutEnvironment reads until envEnd, because a background process may keep the output open.
func cutEnvironment(r io.Reader) ([]byte, error) {
	var output []byte
	buf := make([]byte, 64<<10)
	for len(output) <= MaxLoginEnvBytes {
		if _, rest, hasStarted := bytes.Cut(output, []byte(envStart)); hasStarted {
			if env, _, hasEnded := bytes.Cut(rest, []byte(envEnd)); hasEnded {
				return env, nil
			}
		}
		n, err := r.Read(buf)
		if n == 0 && err != nil {
			return nil, errors.New("exited before it ran a command")
		}
		output = append(output, buf[:n]...)
	}
	return nil, fmt.Errorf("printed more than %d bytes", MaxLoginEnvBytes)
}

// parseEnvironmentFile returns the entries of /etc/environment, which pam_env(8) gives to a login.
func parseEnvironmentFile(text string) (env []string) {
	for line := range strings.Lines(text) {
		name, value, ok := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "export "), "=")
		if ok && name != "" && !strings.ContainsAny(name, "# \t") {
			env = append(env, name+"="+strings.Trim(value, `"'`))
		}
	}
	return env
}
