package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"github.com/urfave/cli/v2"

	"muster/ctld"
	"muster/ctld/flowcontrol"
	"muster/internal/gctune/serverheap"
	"muster/internal/logbuf"
	"muster/internal/luaproc"
)

func ctldCommand() *cli.Command {
	var cfg ctld.Config
	return &cli.Command{
		Name:            "ctld",
		Usage:           "run a controller",
		HideHelpCommand: true,
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name: "name", Destination: &cfg.Name,
				Usage: "`NAME` of this controller in cluster.toml (required)",
			},
			&cli.StringFlag{
				Name: "data", Destination: &cfg.Data, DefaultText: "from cluster.toml",
				Usage: "data directory `DIR`; must not be shared with another controller",
			},
			&cli.StringFlag{
				Name: "listen", Destination: &cfg.Listen, DefaultText: "from cluster.toml",
				Usage: "`HOST:PORT` to listen on",
			},
			&cli.StringFlag{Name: "certs", Destination: &cfg.Certs, Usage: certsUsage},
			&cli.StringFlag{
				Name: "conf", Destination: &cfg.File, Value: "/etc/muster/cluster.toml",
				Usage: "cluster configuration `FILE`",
			},
			&cli.StringFlag{
				Name: "web", Destination: &cfg.Web, DefaultText: "from cluster.toml, port 6820",
				Usage: "serve the web interface, the REST API, /livez, /readyz and /metrics on `HOST:PORT`",
			},
			&cli.BoolFlag{
				Name: "join", Destination: &cfg.Join,
				Usage: "with an empty data directory, wait for the leader to send the state; muster join must have admitted this controller",
			},
			&cli.BoolFlag{
				Name: "bootstrap", Destination: &cfg.Bootstrap,
				Usage: "with an empty data directory, create a cluster of the controllers in cluster.toml; for the first start only",
			},
			&cli.StringFlag{
				Name: "record-cycles", Destination: &cfg.Cycles, DefaultText: "disabled",
				Usage: "record recent scheduling cycles in `DIR` for muster sim replay; each costs a snapshot of the state",
			},
			&cli.IntFlag{
				Name: "keep-cycles", Destination: &cfg.KeepCycles, Value: 1000,
				Usage: "keep the last `N` recorded cycles",
			},
			&cli.BoolFlag{
				Name: "allow-root", Destination: &cfg.RootFromAnywhere,
				Usage: "trust root on login and compute hosts; for development clusters only",
			},
			&cli.DurationFlag{
				Name: "heartbeat", Destination: &cfg.Timing.Heartbeat, DefaultText: "400ms",
				Usage: "Raft heartbeat `TIMEOUT`; an election starts after 1 to 2 times this",
			},
			&cli.DurationFlag{
				Name: "election", Destination: &cfg.Timing.Election, DefaultText: "400ms",
				Usage: "Raft election `TIMEOUT`: how long a candidate waits for votes",
			},
			&cli.DurationFlag{
				Name: "lease", Destination: &cfg.Timing.Lease, DefaultText: "400ms",
				Usage: "Raft leader lease `TIMEOUT`; a leader without a quorum for this long steps down",
			},
			&cli.Uint64Flag{
				Name: "snapshot-commands", Destination: &cfg.Timing.SnapshotCommands, DefaultText: "200000",
				Usage: "take a Raft snapshot every `N` commands",
			},
			logLevelFlag(),
		},
		Action: func(c *cli.Context) error {
			if err := checkUsage(c, "name", "certs"); err != nil {
				return err
			}
			level, err := parseLogLevel(c)
			if err != nil {
				return err
			}
			cfg.Level = level
			return runCtld(c.Context, cfg)
		},
	}
}

// runCtld completes cfg from cluster.toml, drops privileges and runs the controller until ctx is
// canceled.
func runCtld(ctx context.Context, cfg ctld.Config) error {
	pacer := serverheap.StartPacer(flowcontrol.BaseCapacity)
	cfg.Restoring = func() (done func()) { return pacer.Override(restoreGCPercent) }
	cfg.Lines = logbuf.New(os.Stderr)
	cfg.Log = cfg.Lines.Logger(cfg.Level)

	file, err := loadClusterFile(&cfg)
	if err != nil {
		return err
	}
	self, ok := file.Controller(cfg.Name)
	if !ok {
		return fmt.Errorf("%s has no controller %q; set --name to one of its [[controller]] names", cfg.File, cfg.Name)
	}
	cfg.Data = cmp.Or(cfg.Data, self.DataDir)
	if endpoint, ok := file.Cluster.HTTP.Endpoint(cfg.Name); ok && cfg.Web == "" {
		cfg.Web = net.JoinHostPort(endpoint.Bind, strconv.Itoa(int(endpoint.Port)))
	}
	dirs := []string{cfg.Data, cfg.Certs}
	if cfg.Cycles != "" {
		dirs = append(dirs, cfg.Cycles)
	}
	if os.Geteuid() == 0 && file.User != "" {
		if cfg.Web != "" { // the port may be privileged
			cfg.WebListener, _ = net.Listen("tcp", cfg.Web) // the controller tries again, and logs a failure
		}
		if cfg.Launcher, err = luaproc.StartLauncher(launcherCommand().Name); err != nil {
			return err
		}
	}
	if err := dropPrivileges(file.User, dirs...); err != nil {
		return err
	}

	cfg.NameService = nameService(ctx)

	// These goroutines run until the process exits.
	go profileOnSignal(ctx, cfg.Data, cfg.Log)
	go serverheap.ReleaseWhenIdle(ctx, releaseInterval)
	go warnOnHangup(ctx, cfg.Log)
	return ctld.Run(ctx, cfg)
}

// warnOnHangup logs each SIGHUP until ctx is canceled. slurmctld rereads its configuration on that
// signal, but this host's file may be stale, and the default action would stop the controller.
func warnOnHangup(ctx context.Context, log *slog.Logger) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	defer signal.Stop(signals)
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
			log.Warn("ignoring SIGHUP; to apply cluster.toml, run scontrol reconfigure or muster conf apply")
		}
	}
}

// launcherCommand returns the command of the process that a controller leaves behind when it gives up root.
func launcherCommand() *cli.Command {
	return &cli.Command{
		Name:   "lua-launcher",
		Usage:  "start the job submit script of a controller as an unprivileged user",
		Hidden: true,
		Action: func(*cli.Context) error { return luaproc.ServeLauncher() },
	}
}
