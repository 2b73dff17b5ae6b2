package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api/identity"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/setup"
	"muster/conf"
)

func upCommand() *cli.Command {
	return &cli.Command{
		Name:      "up",
		Usage:     "set up this host from a secret, in any order and any number of times",
		UsageText: "muster up --role controller|compute|login[,…] --controllers HOST[:PORT][,…] [--secrets DIR] [--create --conf FILE]",
		Description: "Run as root. It obtains missing certificates with the files from muster secrets generate, starts the services,\n" +
			"and waits until the roles work. A host that is set up needs no secret, and nothing on it changes.",
		Flags: append(memberFlags(),
			&cli.StringSliceFlag{Name: "role", Required: true, Usage: "comma-separated `ROLES` of this host: controller, compute, login or remote"},
			&cli.StringFlag{Name: "secrets", Value: "/etc/muster/secrets", Usage: "`DIR` with a file ROLE.secret for each role"},
			&cli.BoolFlag{Name: "create", Usage: "create the cluster if this is its first voter, and all controllers confirm that they have none"},
			&cli.StringFlag{Name: "conf", Usage: "cluster `FILE` for --create; it is never applied to an existing cluster"},
			&cli.BoolFlag{Name: "dry-run", Usage: "list the changes without making them; needs no secret"},
		),
		Action: cmdline.NoArgs(bringUp),
	}
}

func bringUp(c *cli.Context) (err error) {
	o := memberOptions(c)
	o.Create = c.Bool("create")
	if c.IsSet("conf") {
		o.File, err = conf.Load(c.String("conf"))
		if err != nil {
			return fmt.Errorf("%w\nnothing was changed; correct the file, and test it with muster conf check", err)
		}
	}
	return runSetup(c, func(host *setup.Host) error { return host.Up(c.Context, o) })
}

// memberFlags returns the flags that muster up and muster join share.
func memberFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.StringFlag{Name: "controllers", Required: true, Usage: "comma-separated `HOST[:PORT]` addresses of the controllers; the default port is 6817"},
		&cli.StringFlag{Name: "name", DefaultText: "the short host name", Usage: "`NAME` of this host in the cluster"},
		&cli.StringSliceFlag{Name: "features", DefaultText: "as before", Usage: "comma-separated `LIST` of this node's features"},
		&cli.StringFlag{Name: "address", DefaultText: "its name", Usage: "`HOST` name or IP address at which other hosts reach a new controller"},
		portFlag("port", "as in cluster.toml", "`PORT` of a new controller"),
		portFlag("node-port", "as in cluster.toml, or 6818", "`PORT` of this compute node"),
		portFlag("http-port", "that of the first controller", "`PORT` of a new controller's web interface"),
	}, hostFlags()...)
}

func memberOptions(c *cli.Context) setup.Options {
	o := setup.Options{
		Roles:       toRoles(c.StringSlice("role")),
		Controllers: strings.Split(c.String("controllers"), ","),
		Name:        c.String("name"),
		Timeout:     setupTimeout(c),
		Credentials: setup.SecretDir(c.String("secrets")), // Join replaces them
		Address:     c.String("address"),
		Port:        uint16(c.Uint("port")),
		NodePort:    uint16(c.Uint("node-port")),
		HTTPPort:    uint16(c.Uint("http-port")),
	}
	if c.IsSet("features") {
		o.Features = cmdline.List(slices.DeleteFunc(c.StringSlice("features"), func(f string) bool { return f == "" }))
	}
	return o
}

func toRoles(names []string) []identity.Role {
	var roles []identity.Role
	for _, name := range names {
		roles = append(roles, identity.Role(name))
	}
	return roles
}

// defaultGrace fits into the 10 seconds for which docker stop waits.
const defaultGrace = 5 * time.Second

// hostFlags returns the flags that muster up, init and join share.
func hostFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "foreground", Usage: "run the daemons as child processes until SIGTERM, instead of using systemd"},
		&cli.DurationFlag{Name: "grace", Value: defaultGrace, Usage: "with --foreground in a container, the `TIME` that jobs get to leave after SIGTERM; allow 10s more before SIGKILL"},
		&cli.BoolFlag{Name: "no-start", Usage: "write the files, but start no daemon"},
		&cli.StringFlag{Name: "dir", Usage: "keep all files in `DIR`, with --foreground or --no-start; needs no root"},
		&cli.DurationFlag{Name: "timeout", Value: 2 * time.Minute, DefaultText: "2m, or 0 with --foreground", Usage: "`TIME` to wait until this host works; 0 means no limit"},
		cmdline.JSONFlag(),
	}
}

func setupTimeout(c *cli.Context) time.Duration {
	if c.Bool("foreground") && !c.IsSet("timeout") {
		return 0
	}
	return c.Duration("timeout")
}

// runSetup calls converge with this host, prints the result and, with --foreground, waits for a signal.
func runSetup(c *cli.Context, converge func(*setup.Host) error) error {
	host, err := newSetupHost(c)
	if err != nil {
		return err
	}
	defer cmdline.CatchInterrupts(c)() // to stop between steps, with a whole set of certificates
	children, isForeground := host.Services.(*setup.Foreground)
	if isForeground {
		defer children.Stop()
	}
	if err := converge(host); err != nil {
		return err
	}
	if c.Bool("json") {
		host.Result.Changes = cmdline.List(host.Result.Changes)
		err = cmdline.PrintJSON(c, host.Result)
	} else if !host.Result.Changed {
		_, err = fmt.Fprintln(host.Out, "No changes.")
	}
	if err == nil && isForeground && !host.DryRun {
		fmt.Fprintln(host.Out, "The daemons run until this command is stopped.")
		if c.String("secrets") != "" { // a token is not used again
			host.KeepUp(c.Context, memberOptions(c))
		}
		<-c.Context.Done()
	}
	return err
}

// newSetupHost describes this host according to hostFlags.
func newSetupHost(c *cli.Context) (*setup.Host, error) {
	syscall.Umask(0o022) // the controller's user must be able to read cluster.toml
	host := &setup.Host{Layout: setup.SystemLayout(), DryRun: c.Bool("dry-run"), Out: c.App.Writer}
	if c.Bool("json") {
		host.Out = c.App.ErrWriter
	}
	if c.IsSet("dir") {
		dir, err := filepath.Abs(c.String("dir"))
		if err != nil {
			return nil, err
		}
		host.Layout = setup.DirLayout(dir)
	} else if os.Geteuid() != 0 {
		return nil, fmt.Errorf("only root can write to /etc/muster; run sudo %s, or add --dir DIR to set up an unprivileged host", c.Command.HelpName)
	}
	switch {
	case c.Bool("foreground") && c.Bool("no-start"):
		return nil, errors.New("--foreground and --no-start cannot be used together")
	case c.IsSet("grace") && (!c.Bool("foreground") || c.Duration("grace") < 0):
		return nil, errors.New("--grace needs --foreground and a time that is not negative, such as 2m")
	case c.Bool("foreground"):
		dir, err := setup.ProgramDir()
		if err != nil {
			return nil, err
		}
		program, err := setup.FindProgram(dir, "musterd")
		if err != nil {
			return nil, err
		}
		children := setup.NewForeground(program)
		if c.IsSet("grace") || setup.LeadsContainer() { // a container with the host's PIDs cannot be recognized
			children.EndWithContainer(c.Duration("grace"))
		}
		host.Services = children
	case c.Bool("no-start"):
	case setup.HasSystemd() && !c.IsSet("dir"):
		host.Services = setup.Systemd{}
	case !host.DryRun:
		return nil, errors.New("with --dir or without systemd, nothing would run the daemons; add --foreground, or --no-start to write only the files")
	}
	return host, nil
}
