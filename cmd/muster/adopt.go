package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/cmd/muster/cmdline"
	"muster/internal/nss"
	"muster/job"
)

func adoptCommand() *cli.Command {
	return &cli.Command{
		Name:      "adopt",
		Usage:     "move an SSH login into the user's job on this node, or deny it (like pam_slurm_adopt)",
		UsageText: "muster adopt [--job JOB]",
		Description: "When run by PAM as root (see docs/admin/ssh.md), it moves the login process into the\n" +
			"user's newest job on this node, so that the login ends with the job. When run as the user through\n" +
			"sshd's ForceCommand, it starts the login shell or command as a step of that job.",
		Flags: []cli.Flag{
			&cli.UintFlag{Name: "job", Usage: "adopt into job `ID` instead of the newest job"},
			&cli.StringFlag{Name: "socket", DefaultText: api.DefaultSocket, Usage: "`PATH` of this node's agent socket; outside PAM, " + api.SocketEnv + " also sets it"},
		},
		Action: cmdline.NoArgs(adopt),
	}
}

// nodeSocket returns the default socket of this host's node daemon.
func nodeSocket() string {
	if _, err := os.Stat(api.NodeSocket); err == nil {
		return api.NodeSocket
	}
	return api.DefaultSocket
}

func adopt(c *cli.Context) error {
	environ, err := os.ReadFile("/proc/self/environ")
	if err != nil {
		return err
	}
	q := &api.AdoptRequest{UID: uint32(os.Getuid()), Job: job.ID(c.Uint("job"))}
	socket := c.String("socket")
	name, byPAM := lastEnvValue(environ, "PAM_USER")
	if byPAM {
		if kind, _ := lastEnvValue(environ, "PAM_TYPE"); kind == "close_session" || name == "root" {
			return nil // root must always be able to log in for maintenance
		}
		resetEnvironment()
		user, err := nss.System{}.UserByName(c.Context, name)
		if err != nil {
			return err
		}
		if user.UID == 0 {
			return nil
		}
		q.UID = user.UID
		q.PID = uint32(os.Getppid())
	} else {
		if q.UID == 0 {
			return errors.New("root logins are not adopted into jobs; run this from PAM with the user in PAM_USER")
		}
		socket = cmp.Or(socket, os.Getenv(api.SocketEnv))
	}
	client := api.New(cmp.Or(socket, nodeSocket()))
	defer client.Close()
	var reply api.AdoptReply
	if err := api.MethodAdopt.Invoke(client, q, &reply); err != nil {
		return err
	}
	if byPAM {
		return nil
	}
	return execLoginStep(&reply)
}

// lastEnvValue returns the last value of a variable in a NUL-separated environment block. PAM
// appends its variables after the user's, who may define the same names (pam_env(8),
// user_readenv), and os.Getenv would return the first.
func lastEnvValue(environ []byte, name string) (value string, ok bool) {
	for _, e := range slices.Backward(strings.Split(string(environ), "\x00")) {
		value, ok = strings.CutPrefix(e, name+"=")
		if ok {
			return value, true
		}
	}
	return "", false
}

// resetEnvironment discards the environment, which the user may control, before root runs any
// program.
func resetEnvironment() {
	os.Clearenv()
	os.Setenv("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
}

// execLoginStep replaces this process with an srun that runs the login shell or command as a step
// of the job. The step overlaps the job's other steps.
func execLoginStep(r *api.AdoptReply) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	srun := filepath.Join(filepath.Dir(self), "srun")
	if _, err := os.Stat(srun); err != nil {
		srun, err = exec.LookPath("srun")
		if err != nil {
			return err
		}
	}
	shell := os.Getenv("SHELL")
	if shell == "" {
		shell = "/bin/sh"
	}
	args := []string{"srun", "--jobid=" + strconv.FormatUint(uint64(r.Job), 10), "--overlap", "--nodes=1", "--ntasks=1", "--nodelist=" + r.Node}
	if os.Getenv("SSH_TTY") != "" {
		args = append(args, "--pty")
	}
	if command := os.Getenv("SSH_ORIGINAL_COMMAND"); command != "" {
		args = append(args, shell, "-c", command)
	} else {
		args = append(args, shell, "-l")
	}
	if err := syscall.Exec(srun, args, os.Environ()); err != nil {
		return fmt.Errorf("%s: %w", srun, err)
	}
	return nil
}
