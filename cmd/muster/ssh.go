package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"
	"golang.org/x/crypto/ssh"

	"muster/api"
	"muster/api/viewrpc"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/tunnel"
)

// sshFailure is the exit status of ssh(1) for a failure of the connection.
const sshFailure = 255

func sshCommand() *cli.Command {
	return &cli.Command{
		Name:  "ssh",
		Usage: "open a shell in one of your jobs, or connect OpenSSH and editors to it",
		UsageText: "muster ssh [OPTIONS] JOB [COMMAND...]\n" +
			"muster ssh [OPTIONS] --config [JOB]\n" +
			"muster ssh [OPTIONS] --stdio JOB",
		ArgsUsage: "JOB " + cmdline.CommandArgs,
		Description: "Runs a shell or COMMAND inside a running job, with its environment, GPUs and limits. JOB is an ID or\n" +
			"a name. The exit status is the command's, or 255 if the connection fails. What you leave running,\n" +
			"for example with tmux or nohup, lasts until the job ends.\n\n" +
			"--config prints lines for ~/.ssh/config on your own computer. With them, ssh, scp, rsync and VS Code\n" +
			"reach your jobs through this host, as in ssh train.CLUSTER.",
		Flags: append(targetFlags(),
			&cli.BoolFlag{Name: "tty", Aliases: []string{"t"}, Usage: "give COMMAND a terminal"},
			&cli.BoolFlag{Name: "config", Usage: "print a configuration for OpenSSH, for all of your jobs or for JOB"},
			&cli.StringFlag{Name: "login", Usage: "with --config, the `[USER@]HOST` by which your computer reaches this host"},
			&cli.BoolFlag{Name: "stdio", Usage: "serve SSH on standard input and output, as a ProxyCommand"},
			&cli.StringFlag{Name: "suffix", Usage: "with --config or --stdio, the `TEXT` that follows the job in a host name"},
		),
		Action: runSSH,
	}
}

// targetFlags returns the flags that findTarget reads.
func targetFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "node", Aliases: []string{"w"}, Usage: "connect to this `NODE` of the job instead of its first"},
		&cli.BoolFlag{Name: "container", Usage: "enter the container of the job's script, or else of its oldest running step"},
		&cli.StringFlag{Name: "container-name", Usage: "enter the running container with this `NAME`, or that of the step JOB.STEP"},
	}
}

func findTarget(c *cli.Context, idOrName string) (*tunnel.Target, error) {
	id, err := resolveJob(c, idOrName, toEnter)
	if err != nil {
		return nil, err
	}
	client, err := api.Connect()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	t := &tunnel.Target{Socket: client.Socket(), Node: c.String("node"), Container: c.String("container-name")}
	if t.Job, err = tunnel.FindJob(client, id); err != nil {
		return nil, err
	}
	if c.Bool("container") && t.Container == "" {
		if t.Container, err = tunnel.ContainerOf(t.Job); err != nil {
			return nil, err
		}
	}
	t.Env, err = tunnel.Environment(client, t.Job)
	return t, err
}

func runSSH(c *cli.Context) error {
	isConfig := c.Bool("config")
	isProxy := c.Bool("stdio")
	switch {
	case isConfig && isProxy, (isConfig || isProxy) && c.Bool("tty"):
		return errors.New("give only one of --config, --stdio and --tty")
	case c.IsSet("login") && !isConfig:
		return errors.New("--login needs --config")
	case c.IsSet("suffix") && !isConfig && !isProxy:
		return errors.New("--suffix needs --config or --stdio")
	case isConfig:
		return printSSHConfig(c)
	case isProxy:
		return proxySSH(c)
	}
	if err := cmdline.CheckArgs(c, 1, math.MaxInt, "a job's ID or name"); err != nil {
		return err
	}
	err := runInJob(c)
	if exit, ok := errors.AsType[*ssh.ExitError](err); ok {
		return &statusError{status: exit.ExitStatus()}
	}
	if err != nil {
		return &statusError{text: err.Error(), status: sshFailure}
	}
	return nil
}

func runInJob(c *cli.Context) error {
	target, err := findTarget(c, c.Args().First())
	if err != nil {
		return err
	}
	defer cmdline.CatchInterrupts(c)() // to end the step and restore the terminal
	client, hangUp, err := target.Dial(c.Context)
	if err != nil {
		return err
	}
	defer hangUp()
	defer context.AfterFunc(c.Context, func() { client.Close() })()
	command := strings.Join(c.Args().Tail(), " ") // as ssh(1) does
	err = tunnel.Run(client, command, c.Bool("tty") || command == "" && tunnel.HasTerminal())
	if _, isLost := errors.AsType[*ssh.ExitMissingError](err); isLost {
		return cmp.Or(context.Cause(c.Context), target.Lost())
	}
	return err
}

func proxySSH(c *cli.Context) error {
	if err := cmdline.CheckArgs(c, 1, 1, "a job's ID or name"); err != nil {
		return err
	}
	target, err := findTarget(c, strings.TrimSuffix(c.Args().First(), c.String("suffix")))
	if err != nil {
		return err
	}
	key, err := tunnel.HostKey()
	if err != nil {
		return err
	}
	defer cmdline.CatchInterrupts(c)() // to end the step
	return target.Proxy(c.Context, key, os.Stdin, os.Stdout)
}

// plainWord matches text that means the same to ssh_config(5) and to the shells of both hosts.
var plainWord = regexp.MustCompile(`^[\w./@][\w./@:+=-]*$`)

// sshConfig takes the host pattern, the user, the login host, the command and the cluster. The login host has
// authenticated the host key's source, so the first connection accepts it.
const sshConfig = `Host %s
    User %s
    ProxyCommand ssh -T %s %s -- %%n
    HostKeyAlias muster-%[2]s-%[5]s
    StrictHostKeyChecking accept-new
    ServerAliveInterval 60
`

func printSSHConfig(c *cli.Context) error {
	if err := cmdline.CheckArgs(c, 0, 1, "at most one job's ID or name"); err != nil {
		return err
	}
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	session, err := cmdline.ReadView(client, viewrpc.MethodSession, &struct{}{})
	if err != nil {
		return err
	}
	self, selfErr := os.Executable()
	host, hostErr := os.Hostname()
	if err := errors.Join(selfErr, hostErr); err != nil {
		return err
	}
	// Each choice of options has its own suffix, so that several stanzas can be used together.
	suffix := "." + session.Cluster
	var options []string
	for _, name := range []string{"node", "container-name"} {
		if value := c.String(name); value != "" {
			suffix += "-" + value
			options = append(options, "--"+name+"="+value)
		}
	}
	if c.Bool("container") {
		suffix += "-container"
		options = append(options, "--container")
	}
	suffix = cmp.Or(c.String("suffix"), suffix)
	login := cmp.Or(c.String("login"), session.User+"@"+host)
	words := []string{self, "ssh", "--stdio", "--suffix=" + suffix}
	if socket := os.Getenv("MUSTER_SOCKET"); socket != "" { // a command of sshd does not read the user's profile
		words = append([]string{"env", "MUSTER_SOCKET=" + socket}, words...)
	}
	words = append(words, options...)
	for _, word := range append([]string{login, cmp.Or(c.Args().First(), "job")}, words...) {
		if !plainWord.MatchString(strings.TrimPrefix(word, "--")) {
			return fmt.Errorf("%s cannot be used in an SSH configuration; use only letters, digits and ._-", strconv.Quote(word))
		}
	}
	pattern := cmp.Or(c.Args().First(), "*") + suffix
	_, err = fmt.Fprintf(c.App.Writer, sshConfig, pattern, session.User, login, strings.Join(words, " "), session.Cluster)
	return err
}
