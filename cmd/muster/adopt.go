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
	"muster/internal/nss"
	"muster/job"
)

func adoptCommand() *cli.Command {
	return &cli.Command{
		Name:      "adopt",
		Usage:     "put a login by ssh into its user's job on this node, or refuse it",
		UsageText: "muster adopt [--job JOB]",
		Description: "PAM calls it as root for each login (docs/installing.md): the process that asks is put into the\n" +
			"user's newest job here, and ends with it. As a forced command of ssh, which runs as the user, it runs the\n" +
			"login's shell or command as a step of that job.",
		Flags: []cli.Flag{
			&cli.UintFlag{Name: "job", Usage: "not the newest job, but this one"},
			&cli.StringFlag{Name: "socket", Usage: "socket of this node's agent, for PAM where it is not " + api.DefaultSocket + "; for users " + api.SocketVariable + " names it, too"},
		},
		Action: adopt,
	}
}

func adopt(c *cli.Context) error {
	if err := arguments(c, 0, 0, "none"); err != nil {
		return err
	}
	environ, err := os.ReadFile("/proc/self/environ")
	if err != nil {
		return err
	}
	q := &api.AdoptRequest{UID: uint32(os.Getuid()), Job: job.ID(c.Uint("job"))}
	socket := c.String("socket")
	name, byPAM := lastValue(environ, "PAM_USER")
	if byPAM {
		if kind, _ := lastValue(environ, "PAM_TYPE"); kind == "close_session" || name == "root" {
			return nil // root comes to look after the node
		}
		distrust()
		user, err := nss.ByName(c.Context, name)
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
			return errors.New("root's logins are in no job; PAM calls this program, with the user in PAM_USER")
		}
		socket = cmp.Or(socket, os.Getenv(api.SocketVariable))
	}
	client := api.New(cmp.Or(socket, api.DefaultSocket))
	defer client.Close()
	var reply api.AdoptReply
	if _, err := client.Ask(api.MethodAdopt, q, &reply); err != nil {
		return err
	}
	if byPAM {
		return nil
	}
	return loginStep(&reply)
}

// lastValue is the last value of a variable in the environment that the kernel gave a
// process. PAM puts its own variables behind those of the user, who may have one of the same
// name (pam_env(8), user_readenv), and Go keeps the first.
func lastValue(environ []byte, name string) (value string, ok bool) {
	for _, e := range slices.Backward(strings.Split(string(environ), "\x00")) {
		value, ok = strings.CutPrefix(e, name+"=")
		if ok {
			return value, true
		}
	}
	return "", false
}

// distrust drops an environment that the user may have made, before root runs a program.
func distrust() {
	os.Clearenv()
	os.Setenv("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
}

// loginStep becomes an srun that runs what the user logged in for as a step of a job. It
// shares what the job's other steps have.
func loginStep(r *api.AdoptReply) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	srun := filepath.Join(filepath.Dir(self), "srun")
	if _, err := os.Stat(srun); err != nil {
		if srun, err = exec.LookPath("srun"); err != nil {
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
