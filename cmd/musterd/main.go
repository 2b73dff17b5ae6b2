// Command musterd is the daemons: `musterd ctld` is a controller, `musterd
// noded` runs jobs on a node, and `musterd noded --login` only passes on the
// calls of a login host's users.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"muster/conf"
	"muster/ctld"
	"muster/internal/heapfloor"
	"muster/internal/inherited"
	"muster/internal/logbuf"
	"muster/internal/timerslack"
)

// heapFloor is the memory that a daemon may use before it collects garbage, busyFloor the same
// of a controller that many ask at once, since each collection goes through all that is held, and
// restoreFloor of one that restores a snapshot (a million jobs take 1 GB).
const (
	heapFloor    = 48 << 20
	busyFloor    = 384 << 20
	restoreFloor = 2 << 30
)

func main() {
	syscall.Umask(0o022) // jobs of all users pass through directories that are made here; what is secret has its own mode
	if err := inherited.Withhold(); err != nil {
		fmt.Fprintln(os.Stderr, "musterd:", err)
		os.Exit(1)
	}
	if err := timerslack.Exec(timerslack.Daemon); err != nil {
		fmt.Fprintln(os.Stderr, "musterd: goes on with the kernel's timers:", err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return
		}
		fmt.Fprintln(os.Stderr, "musterd:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errors.New("say which daemon: musterd ctld or musterd noded (each has --help)")
	}
	switch args[0] {
	case "ctld":
		heapfloor.UseHugePages(busyFloor)
		return runCtld(ctx, args[1:], heapfloor.Set(heapFloor, busyFloor))
	case "noded":
		heapfloor.Set(heapFloor, heapFloor)
		return runNoded(ctx, args[1:])
	case "--version", "-version":
		fmt.Println("musterd", version)
		return nil
	}
	return fmt.Errorf("there is no daemon %q: ctld or noded", args[0])
}

func runCtld(ctx context.Context, args []string, heap *heapfloor.Floor) error {
	var cfg ctld.Config
	cfg.Restoring = func() (done func()) { return heap.Raise(restoreFloor) }
	cfg.Level = new(slog.LevelVar)
	f := flag.NewFlagSet("musterd ctld", flag.ContinueOnError)
	f.StringVar(&cfg.Name, "name", "", "name of this controller in the cluster file")
	f.StringVar(&cfg.Data, "data", "", "data directory; belongs to this controller alone (default: as the cluster file says)")
	f.StringVar(&cfg.Listen, "listen", "", "host:port to listen on (default: as the cluster file says)")
	f.StringVar(&cfg.Certs, "certs", "", "directory of ca.pem, cert.pem and key.pem")
	f.StringVar(&cfg.File, "config", "/etc/muster/cluster.toml", "cluster file")
	f.StringVar(&cfg.Web, "web", "", "host:port of the page of the cluster's state, /livez, /readyz and /metrics, open to all who reach it (default: none)")
	f.BoolVar(&cfg.Join, "join", false, "with an empty data directory, wait to be added (muster controllers add) rather than begin a new cluster")
	f.StringVar(&cfg.Cycles, "record-cycles", "", "directory to record the planner's last cycles in, for muster sim replay (default: none; each costs a snapshot of the state)")
	f.IntVar(&cfg.KeepCycles, "keep-cycles", 1000, "recorded cycles to keep")
	f.BoolVar(&cfg.RootFromAnywhere, "allow-root", false,
		"believe login and compute hosts when root calls: for throw-away clusters only")
	f.DurationVar(&cfg.Timing.Heartbeat, "heartbeat", 0, "silence of the leader before a vote, at random up to twice it (default 400ms)")
	f.DurationVar(&cfg.Timing.Election, "election", 0, "how long a candidate waits for votes (default 400ms)")
	f.DurationVar(&cfg.Timing.Lease, "lease", 0, "a leader that reaches no majority for so long steps down (default 400ms)")
	f.Uint64Var(&cfg.Timing.SnapshotCommands, "snapshot-commands", 0, "commands after which a snapshot is taken (default 200000)")
	f.TextVar(cfg.Level, "log", new(slog.LevelVar), "least level of log lines: debug, info, warn or error")
	if err := parse(f, args, "name", "certs"); err != nil {
		return err
	}
	cfg.Lines = logbuf.New(os.Stderr)
	cfg.Log = cfg.Lines.Logger(cfg.Level)
	file, err := conf.Load(cfg.File)
	if err != nil {
		return err
	}
	self, ok := file.Controller(cfg.Name)
	if !ok {
		return fmt.Errorf("%s names no controller %q: give --name one of its [[controller]] names", cfg.File, cfg.Name)
	}
	cfg.Data = cmp.Or(cfg.Data, self.DataDir)
	dirs := []string{cfg.Data, cfg.Certs}
	if cfg.Cycles != "" {
		dirs = append(dirs, cfg.Cycles)
	}
	if err := become(file.User, dirs...); err != nil {
		return err
	}
	go profile(ctx, cfg.Data, cfg.Log) // these end with the process
	go spread(ctx)
	return ctld.Run(ctx, cfg)
}

// parse reads flags, of which some must be given.
func parse(f *flag.FlagSet, args []string, required ...string) error {
	if err := f.Parse(args); err != nil {
		return err
	}
	if f.NArg() > 0 {
		return fmt.Errorf("%s takes no argument such as %q", f.Name(), f.Arg(0))
	}
	for _, name := range required {
		if f.Lookup(name).Value.String() == "" {
			return fmt.Errorf("%s: give --%s: %s", f.Name(), name, f.Lookup(name).Usage)
		}
	}
	return nil
}
