// Command musterd runs Muster's daemons. `musterd ctld` runs a controller and `musterd noded`
// runs jobs on a compute node. `musterd noded --login` only forwards the RPCs of a login host's
// users to the controllers. `musterd gateway` forwards HTTP requests to services.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"muster/internal/process"
	"muster/internal/version"
)

// Defaults of GOGC. A controller otherwise uses at most 100 (see serverheap.Pacer), because its heap can be large.
const (
	nodedGCPercent   = 400 // the live heap is a few MB
	gatewayGCPercent = 50  // the buffers of open streams stay live
	restoreGCPercent = 800 // most allocations of a Raft snapshot restore stay live
)

// releaseInterval is how long a controller must be idle before it returns its free memory.
const releaseInterval = 10 * time.Second

const certsUsage = "`DIR` that holds ca.pem, cert.pem and key.pem (required)"

func main() {
	// All users' jobs traverse the directories created here. Secrets set their own mode.
	syscall.Umask(0o022)
	if err := process.SetCloseOnExec(); err != nil {
		fmt.Fprintln(os.Stderr, "musterd:", err)
		os.Exit(1)
	}
	if err := process.ExecWithTimerSlack(process.DaemonTimerSlack); err != nil {
		fmt.Fprintln(os.Stderr, "musterd: failed to set timer slack, using the kernel's default:", err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if err := newApp().RunContext(ctx, os.Args); err != nil {
		fmt.Fprintln(os.Stderr, "musterd:", err)
		stop()
		os.Exit(1)
	}
}

func newApp() *cli.App {
	return &cli.App{
		Name:           "musterd",
		Usage:          "run a Muster daemon",
		ExitErrHandler: func(*cli.Context, error) {}, // main prints the error
		Commands:       []*cli.Command{ctldCommand(), nodedCommand(), gatewayCommand(), manualCommand(), launcherCommand()},
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "version", Usage: "print the version", DisableDefaultText: true},
		},
		Action: func(c *cli.Context) error {
			switch {
			case c.Bool("version"):
				_, err := fmt.Fprintln(c.App.Writer, "musterd", version.String())
				return err
			case c.Args().Present():
				return fmt.Errorf("unknown daemon %q; want ctld, noded or gateway", c.Args().First())
			}
			return errors.New("no daemon given; run musterd ctld or musterd noded (see --help)")
		},
	}
}

// checkUsage rejects positional arguments, and required string flags that are missing or empty.
func checkUsage(c *cli.Context, required ...string) error {
	if c.Args().Present() {
		return fmt.Errorf("%s: unexpected argument %q", c.Command.Name, c.Args().First())
	}
	for _, name := range required {
		if c.String(name) == "" {
			return fmt.Errorf("%s: --%s is required (see --help)", c.Command.Name, name)
		}
	}
	return nil
}

func logLevelFlag() cli.Flag {
	return &cli.StringFlag{Name: "log", Value: "info", Usage: "minimum log `LEVEL`: debug, info, warn or error"}
}

// parseLogLevel returns the level set by logLevelFlag.
func parseLogLevel(c *cli.Context) (*slog.LevelVar, error) {
	level := new(slog.LevelVar)
	if err := level.UnmarshalText([]byte(c.String("log"))); err != nil {
		return nil, fmt.Errorf("--log: %w", err)
	}
	return level, nil
}
