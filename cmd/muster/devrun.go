package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"

	"muster/api"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/dev"
	"muster/internal/hostlist"
	"muster/internal/nss"
	"muster/internal/stdio"
)

// devRunGRES is what each node of muster dev run has, unless an option describes the nodes' devices.
const devRunGRES = "gpu:a100:4"

// The exit statuses of a shell for a command that it cannot start.
const (
	statusNotExecutable = 126
	statusNotFound      = 127
)

func devRunCommand() *cli.Command {
	return &cli.Command{
		Name:      "run",
		Usage:     "start a cluster, run a command or a shell in it, and stop the cluster",
		UsageText: "muster dev run [--nodes 4] [--gres gpu:a100:8] [--conf cluster.toml] [--dir DIR] [COMMAND...]",
		ArgsUsage: cmdline.CommandArgs,
		Description: "It exits with the command's status. Without a command it starts a shell or, if the standard input\n" +
			"is /dev/null, runs until it gets a signal. It is the entry point of the container image.\n" +
			"Each node has the simulated devices " + devRunGRES + " by default; --gres '' gives it none.",
		Flags: append(devClusterFlags(),
			&cli.StringFlag{
				Name: "dir", EnvVars: []string{api.DevDirEnv}, DefaultText: "a temporary directory",
				Usage: "keep the cluster in `DIR`, where the next run finds its queue and history",
			},
			&cli.StringFlag{Name: "web", Usage: "also serve the web interface on `HOST:PORT`, over plain HTTP; sign-in links name 127.0.0.1:PORT"},
		),
		Action: devRun,
	}
}

func devWaitCommand(dir cli.Flag) *cli.Command {
	return &cli.Command{
		Name:      "wait",
		Usage:     "wait until a cluster that another command is starting accepts jobs",
		UsageText: "muster dev wait --dir DIR [--timeout 1m]",
		Flags:     []cli.Flag{dir, &cli.DurationFlag{Name: "timeout", Value: time.Minute, Usage: "fail after `DURATION`"}},
		Action: cmdline.NoArgs(func(c *cli.Context) error {
			ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
			defer cancel()
			return dev.Wait(ctx, c.String("dir"))
		}),
	}
}

func devRun(c *cli.Context) (err error) {
	o, err := devOptions(c)
	if err != nil {
		return err
	}
	if !c.IsSet("gres") && o.Conf == "" && o.Topology == "" {
		o.GRES = []string{devRunGRES}
	}
	isTemporary := o.Dir == ""
	var web net.Listener
	if c.String("web") != "" {
		if web, err = net.Listen("tcp", c.String("web")); err != nil {
			return fmt.Errorf("--web: %w", err)
		}
		defer web.Close()
		o.WebURL = fmt.Sprintf("http://127.0.0.1:%d", web.Addr().(*net.TCPAddr).Port)
	}
	if isTemporary {
		if o.Dir, err = os.MkdirTemp("", "muster-dev-"); err != nil {
			return err
		}
		if err := os.Chmod(o.Dir, 0o755); err != nil { // for other users' jobs
			return err
		}
	}

	// Signals stay caught until the cluster has stopped, because its daemons would outlive this process.
	stopSignals := []os.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM}
	signals := make(chan os.Signal, len(stopSignals))
	signal.Notify(signals, stopSignals...)
	defer signal.Stop(signals)
	ctx, cancel := signal.NotifyContext(c.Context, stopSignals...)
	defer cancel()
	cluster, err := dev.Resume(ctx, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopDevCluster(cluster.Dir, o.Programs, isTemporary)) }()
	if web != nil {
		server := &http.Server{Handler: dev.WebProxy(cluster.Dir), ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute}
		defer server.Close()
		go server.Serve(web) // ends with Close
	}
	if err := enterDevCluster(cluster, o); err != nil {
		return err
	}
	if c.Args().Present() {
		return runForeground(c.Args().Slice(), signals)
	}
	if err := greet(cluster); err != nil {
		return err
	}
	if stdio.IsNull(os.Stdin) {
		<-ctx.Done()
		return nil
	}
	return runForeground([]string{cmp.Or(os.Getenv("SHELL"), "bash")}, signals)
}

// stopDevCluster opens the cluster again, because other commands may have changed or removed it.
func stopDevCluster(dir, programs string, remove bool) error {
	cluster, err := dev.Open(dir, programs)
	switch {
	case errors.Is(err, dev.ErrNoCluster):
		err = nil
	case err != nil:
	case remove:
		err = errors.Join(cluster.Down(), cluster.Close())
	default:
		err = errors.Join(cluster.Halt(), cluster.Close())
	}
	if err != nil || !remove {
		return err
	}
	return os.RemoveAll(dir)
}

// enterDevCluster sets the environment with which this process and its children use the cluster.
func enterDevCluster(cluster *dev.Cluster, o dev.Options) error {
	variables := map[string]string{
		api.SocketEnv: cluster.LoginSocket(), api.ConfEnv: cluster.File(), api.DevDirEnv: cluster.Dir,
		"MUSTER_URL": cmp.Or(o.WebURL, cluster.URL()),
	}
	// The directory may be a system's, which must not hide the commands of a virtual environment without need.
	if found, _ := exec.LookPath("sbatch"); filepath.Dir(found) != o.Programs {
		variables["PATH"] = cluster.Path(o.Programs) + string(filepath.ListSeparator) + os.Getenv("PATH")
	}
	// docker run --user with an arbitrary ID leaves programs without a user name and a writable home.
	if _, err := (nss.System{}).CurrentUser(context.Background()); errors.Is(err, nss.ErrUnknown) {
		variables["USER"] = strconv.Itoa(os.Getuid())
		if unix.Access(os.Getenv("HOME"), unix.W_OK) != nil {
			variables["HOME"] = filepath.Join(cluster.Dir, "home")
			if err := os.MkdirAll(variables["HOME"], 0o700); err != nil {
				return err
			}
		}
	}
	for name, value := range variables {
		if err := os.Setenv(name, value); err != nil {
			return fmt.Errorf("set %s: %w", name, err)
		}
	}
	return nil
}

// greet describes the cluster on the standard error.
func greet(cluster *dev.Cluster) error {
	var b strings.Builder
	fmt.Fprintf(&b, "Muster's development cluster is ready, with the nodes %s. Its GPUs are simulated.\n", cmp.Or(hostlist.Compress(cluster.NodeNames()), "that you add"))
	b.WriteString("Try sinfo, srun -N2 -G2 printenv SLURMD_NODENAME, or muster --help.\n")
	if stdio.IsTerminal(os.Stderr) {
		link, err := newWebLink("", "")
		if err != nil {
			return fmt.Errorf("create a sign-in link: %w", err)
		}
		fmt.Fprintf(&b, "Web interface (muster web prints a new link): %s\n", link)
	} else { // whoever reads the log could sign in
		b.WriteString("muster web prints a link to the web interface.\n")
	}
	unlisted, err := cluster.UnlistedNodes()
	if err != nil {
		return err
	}
	if len(unlisted) > 0 {
		fmt.Fprintf(&b, "Node names are not in /etc/hosts. In a container, add --add-host=NAME:127.0.0.1 for each of %s.\n", hostlist.Compress(unlisted))
	}
	_, err = os.Stderr.WriteString(b.String())
	return err
}

// runForeground runs a command with this process's standard files, and passes signals on to it. The error has the
// exit status that a shell would report.
func runForeground(args []string, signals <-chan os.Signal) error {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := cmd.Start(); errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist) {
		return &statusError{text: err.Error(), status: statusNotFound}
	} else if err != nil {
		return &statusError{text: err.Error(), status: statusNotExecutable}
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	for {
		select {
		case s := <-signals:
			if s := signalForCommand(s, args, stdio.IsTerminal(os.Stdin)); s != nil {
				_ = cmd.Process.Signal(s) // fails only once the command has ended
			}
		case err := <-done:
			var exit *exec.ExitError
			if !errors.As(err, &exit) {
				return err
			}
			if status := exit.Sys().(syscall.WaitStatus); status.Signaled() {
				return &statusError{status: 128 + int(status.Signal())}
			}
			return &statusError{status: exit.ExitCode()}
		}
	}
}

// signalForCommand returns what to send to the command args when this process gets s, or nil.
func signalForCommand(s os.Signal, args []string, onTerminal bool) os.Signal {
	isShell := len(args) == 1 && (args[0] == os.Getenv("SHELL") || slices.Contains([]string{"sh", "bash", "zsh"}, filepath.Base(args[0])))
	switch {
	case onTerminal && (s == unix.SIGINT || s == unix.SIGQUIT): // the terminal has sent it to both processes
		return nil
	case onTerminal && s == unix.SIGTERM && isShell: // interactive shells ignore SIGTERM
		return unix.SIGHUP
	}
	return s
}
