package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/dev"
	"muster/cmd/muster/setup"
	"muster/conf"
	"muster/gres"
	"muster/internal/shellword"
)

func devCommand() *cli.Command {
	dir := &cli.StringFlag{Name: "dir", Usage: "`DIR` that holds the development cluster", EnvVars: []string{api.DevDirEnv}, Required: true}
	return &cli.Command{
		Name:  "dev",
		Usage: "run a disposable development cluster on this host, with real daemons and jobs",
		Before: func(*cli.Context) error {
			if os.Geteuid() == 0 { // other users' jobs must read the hosts file and devices
				syscall.Umask(0o022)
			}
			return nil
		},
		Subcommands: []*cli.Command{
			{
				Name:      "up",
				Usage:     "create and start a cluster, and wait until it accepts jobs",
				UsageText: "muster dev up --dir DIR [--controllers 3] [--nodes 4] [--cpus N] [--mem MB] [--gres gpu:a100:8] [--conf cluster.toml]",
				Flags:     append([]cli.Flag{dir}, devClusterFlags()...),
				Action:    cmdline.NoArgs(devUp),
			},
			devRunCommand(),
			devWaitCommand(dir),
			{
				Name:      "env",
				Usage:     "print shell commands that select the cluster: eval \"$(muster dev env --dir DIR)\"",
				UsageText: "muster dev env --dir DIR",
				Flags:     []cli.Flag{dir},
				Action:    devEnv,
			},
			{
				Name:      "kill",
				Usage:     "simulate a crash of one daemon; node/NAME simulates a power failure, killing noded, shepherd and jobs",
				UsageText: "muster dev kill --dir DIR ctld/leader | ctld/2 | noded/n3 | node/n3 | node/n[1-2] | gateway",
				Flags:     []cli.Flag{dir},
				Action:    cmdline.WithArgs(1, 1, "one, such as ctld/leader or node/n3", devKill),
			},
			{
				Name:      "stop",
				Usage:     "stop a daemon cleanly, as systemctl stop does; jobs keep running",
				UsageText: "muster dev stop --dir DIR ctld/leader | ctld/2 | noded/n3 | noded/n[1-2] | gateway",
				Flags:     []cli.Flag{dir},
				Action:    cmdline.WithArgs(1, 1, "one, such as noded/n3", devStop),
			},
			{
				Name:  "start",
				Usage: "restart killed or stopped daemons and start nodes newly added to cluster.toml or with scontrol create; all except cloud nodes, or only TARGET, such as node/n[1-2]",
				UsageText: "muster dev start --dir DIR [TARGET]\n" +
					"muster dev start --dir DIR --dynamic [--features a,b] [--cpus N] [--mem MB] [--gres gpu:a100:8] node/NAME",
				Flags: []cli.Flag{
					dir,
					&cli.BoolFlag{Name: "dynamic", Usage: "join node/NAME to the cluster as a dynamic node; if it has joined, restart it with the given hardware and features"},
					&cli.StringFlag{Name: "features", Usage: "comma-separated `FEATURES` of the dynamic node"},
					&cli.UintFlag{Name: "cpus", Usage: "`N` CPUs that the dynamic node detects", DefaultText: "this host's CPU count"},
					&cli.Uint64Flag{Name: "mem", Usage: "memory that the dynamic node detects, in `MB`", DefaultText: "a quarter of this host's memory"},
					&cli.StringSliceFlag{Name: "gres", Usage: "devices that the dynamic node detects, as `GRES` such as gpu:a100:8"},
				},
				Action: cmdline.WithArgs(0, 1, "one at most, such as ctld/2 or node/n3", devStart),
			},
			devFaultCommand(dir),
			devGPUMonitorCommand(),
			{
				Name:      "down",
				Usage:     "stop the cluster and its jobs, and remove everything but the logs",
				UsageText: "muster dev down --dir DIR",
				Flags:     []cli.Flag{dir},
				Action:    cmdline.NoArgs(devDown),
			},
		},
	}
}

// devClusterFlags returns the flags that describe a new cluster.
func devClusterFlags() []cli.Flag {
	return []cli.Flag{
		&cli.IntFlag{Name: "controllers", Usage: "start `N` controllers", DefaultText: "3, or as in the --conf file"},
		&cli.IntFlag{Name: "nodes", Usage: "start `N` nodes, named n1, n2, ...; with 0, add dynamic nodes with muster dev start --dynamic", DefaultText: "4"},
		&cli.IntFlag{Name: "cpus", Usage: "`N` CPUs per node", DefaultText: "the CPU count of this host or container"},
		&cli.Uint64Flag{Name: "mem", Usage: "memory per node, in `MB`", DefaultText: "an equal share of the memory of this host or container"},
		&cli.StringSliceFlag{Name: "gres", Usage: "`GRES` of each node, such as gpu:a100:8; fake device files are created under DIR"},
		&cli.StringFlag{Name: "topology", Usage: "`FILE` that describes each node's GPU topology (see muster gres show --from)"},
		&cli.IntFlag{Name: "nvlink-domain-size", Usage: "simulate racks of `N` nodes whose GPUs share an NVLink domain", DefaultText: "none"},
		&cli.StringFlag{Name: "conf", Usage: "use this cluster `FILE` instead of --nodes, --cpus, --mem and --gres"},
		&cli.StringFlag{Name: "defaults", EnvVars: []string{"MUSTER_DEV_DEFAULTS"}, DefaultText: "recommended, or as in the --conf file",
			Usage: "`SET` of defaults: recommended, or slurm to schedule jobs and size them as Slurm does"},
		&cli.IntFlag{Name: "port", Usage: "give the controllers consecutive ports from `PORT`, two for each, and the gateway the next one", DefaultText: "free ports at random"},
		&cli.BoolFlag{Name: "default-socket", Usage: "as root, let the commands of all users reach the cluster without muster dev env"},
		&cli.BoolFlag{Name: "edit-hosts", Usage: "add the node names to /etc/hosts if it is writable, and leave them there; meant for containers"},
		&cli.StringSliceFlag{Name: "ctld", Usage: "extra `ARGUMENT` for musterd ctld, such as --snapshot-commands=1000"},
	}
}

// devOptions reads --dir and devClusterFlags.
func devOptions(c *cli.Context) (dev.Options, error) {
	for _, name := range []string{"controllers", "cpus", "port"} {
		if c.IsSet(name) && c.Int(name) < 1 {
			return dev.Options{}, fmt.Errorf("--%s %d: want 1 or more", name, c.Int(name))
		}
	}
	if c.Int("nodes") < 0 {
		return dev.Options{}, fmt.Errorf("--nodes %d: want 0 or more", c.Int("nodes"))
	}
	if _, err := conf.ParseDefaults(c.String("defaults")); err != nil && c.String("defaults") != "" {
		return dev.Options{}, fmt.Errorf("--defaults: %w", err)
	}
	programs, err := setup.ProgramDir()
	if err != nil {
		return dev.Options{}, err
	}
	requested := slices.DeleteFunc(c.StringSlice("gres"), func(item string) bool { return item == "" })
	devices, err := gresForTopology(c.String("topology"), requested, c.String("conf") != "")
	if err != nil {
		return dev.Options{}, err
	}
	return dev.Options{
		Dir: c.String("dir"), Programs: programs, Conf: c.String("conf"), Controllers: c.Int("controllers"),
		Nodes: c.Int("nodes"), CPUs: c.Int("cpus"), MemoryMB: c.Uint64("mem"), GRES: devices,
		Empty:      c.IsSet("nodes") && c.Int("nodes") == 0,
		Topology:   c.String("topology"),
		DomainSize: c.Int("nvlink-domain-size"),
		FirstPort:  c.Int("port"),
		Ctld:       c.StringSlice("ctld"),
		IsDefault:  c.Bool("default-socket"),
		EditHosts:  c.Bool("edit-hosts"),
		Defaults:   c.String("defaults"),
	}, nil
}

func devUp(c *cli.Context) error {
	o, err := devOptions(c)
	if err != nil {
		return err
	}
	defer cmdline.CatchInterrupts(c)() // to stop the daemons
	cluster, err := dev.Up(c.Context, o)
	if err != nil {
		return err
	}
	fmt.Printf("cluster %s is ready; to use it in a shell, run:\n  eval \"$(%s dev env --dir %s)\"\n",
		cluster.Name, shellword.Quote(filepath.Join(o.Programs, "muster")), shellword.Quote(cluster.Dir))
	fmt.Printf("its web interface is at %s (muster web prints a sign-in link), and its metrics at %[1]s/metrics\n", cluster.URL())
	fmt.Printf("to change it, edit %s and run muster conf apply on it\n", shellword.Quote(filepath.Join(cluster.Dir, "cluster.toml")))
	return nil
}

// gresForTopology returns each node's GRES: those requested, plus the GPUs in the topology file if
// none were requested. A different GPU count is an error, because the topology would silently be
// ignored.
func gresForTopology(file string, requested []string, inConf bool) ([]string, error) {
	if file == "" {
		return requested, nil
	}
	m, err := loadMachine(file)
	if err != nil {
		return nil, fmt.Errorf("--topology %s: %w", file, err)
	}
	described, have := 0, 0
	for _, d := range m.Devices {
		if d.Name == gres.GPU {
			described++
		}
	}
	name := topologyGRESName(requested)
	for _, item := range requested {
		if fields := strings.Split(item, ":"); fields[0] == name {
			n, err := strconv.Atoi(fields[len(fields)-1])
			if err != nil {
				n = 1
			}
			have += n
		}
	}
	switch {
	case inConf || have == described:
		return requested, nil
	case have == 0:
		return append(requested, fmt.Sprintf("gpu:%d", described)), nil
	}
	return nil, fmt.Errorf("--topology %s describes %d GPUs, but --gres gives each node %d", file, described, have)
}

// topologyGRESName returns the name of the requested GRES that a topology file describes.
func topologyGRESName(requested []string) string {
	described := "gpu"
	for _, item := range requested {
		switch name, _, _ := strings.Cut(item, ":"); name {
		case "gpu":
			return name
		case "npu", "mlu", "dcu":
			described = name
		}
	}
	return described
}

func devEnv(c *cli.Context) error {
	programs, err := setup.ProgramDir()
	if err != nil {
		return err
	}
	cluster, err := dev.Read(c.String("dir"))
	if err != nil {
		return err
	}
	fmt.Printf("export PATH=%s:\"$PATH\" MUSTER_SOCKET=%s MUSTER_CONF=%s MUSTER_URL=%s\n",
		shellword.Quote(cluster.Path(programs)), shellword.Quote(cluster.LoginSocket()), shellword.Quote(cluster.File()), shellword.Quote(cluster.URL()))
	return nil
}

func devStop(c *cli.Context) error {
	return withCluster(c, func(cluster *dev.Cluster) error { return cluster.Stop(c.Args().First()) })
}

func devKill(c *cli.Context) error {
	return withCluster(c, func(cluster *dev.Cluster) error { return cluster.Kill(c.Args().First()) })
}

func devStart(c *cli.Context) error {
	if c.Bool("dynamic") {
		node := dev.DynamicNode{Features: c.String("features"), CPUs: int(c.Uint("cpus")), MemoryMB: c.Uint64("mem"), GRES: c.StringSlice("gres")}
		return withCluster(c, func(cluster *dev.Cluster) error { return cluster.StartDynamic(c.Context, c.Args().First(), node) })
	}
	for _, name := range []string{"features", "cpus", "mem", "gres"} {
		if c.IsSet(name) {
			return fmt.Errorf("--%s requires --dynamic", name)
		}
	}
	return withCluster(c, func(cluster *dev.Cluster) error { return cluster.Start(c.Context, c.Args().First()) })
}

func devDown(c *cli.Context) error {
	return withCluster(c, (*dev.Cluster).Down)
}

func withCluster(c *cli.Context, f func(*dev.Cluster) error) error {
	programs, err := setup.ProgramDir()
	if err != nil {
		return err
	}
	cluster, err := dev.Open(c.String("dir"), programs)
	if err != nil {
		return err
	}
	defer cluster.Close()
	defer cmdline.CatchInterrupts(c)() // to record the daemons that were started
	return f(cluster)
}
