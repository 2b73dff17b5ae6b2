package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"

	"muster/api"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/doctor"
	"muster/conf"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/internal/naming"
	"muster/internal/nss"
)

func confCommand() *cli.Command {
	return &cli.Command{
		Name:  "conf",
		Usage: "create, validate and apply cluster.toml",
		Subcommands: append([]*cli.Command{
			{
				Name:      "init",
				Usage:     "write a commented starter cluster.toml",
				UsageText: "muster conf init [--name NAME] [--controllers c[1-3]] [--node n[1-4]] [--cpus N] [--mem MB] [--gres gpu:h100:8] [FILE]",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "name", Value: "cluster", Usage: "cluster `NAME`"},
					&cli.StringFlag{Name: "controllers", Usage: "controller names as a `HOSTLIST` (default: this host)"},
					&cli.StringFlag{Name: "node", Usage: "node names as a `HOSTLIST` (default: this host)"},
					&cli.IntFlag{Name: "cpus", Value: runtime.NumCPU(), Usage: "`N` CPUs per node"},
					&cli.Uint64Flag{Name: "mem", Value: hostMemory(), Usage: "memory per node, in `MB`"},
					&cli.StringSliceFlag{Name: "gres", Usage: "`GRES` of each node, such as gpu:h100:8"},
				},
				Action: cmdline.WithArgs(0, 1, "the file to write, or none for standard output", confInit),
			},
			{
				Name:      "check",
				Usage:     "validate a cluster file and report all its problems",
				UsageText: "muster conf check FILE [--json]",
				Flags:     []cli.Flag{cmdline.JSONFlag()},
				Action:    cmdline.WithArgs(1, 1, "the cluster file", confCheck),
			},
			{
				Name:      "show",
				Usage:     "print the cluster file that is in effect, or the default value of every key",
				UsageText: "muster conf show [--defaults] [--json]",
				Flags:     []cli.Flag{&cli.BoolFlag{Name: "defaults", Usage: "print the defaults instead; needs no cluster"}, cmdline.UnstableJSONFlag()},
				Action:    cmdline.NoArgs(confShow),
			},
			confTestCommand(),
		}, liveConfCommands()...),
	}
}

// hostMemory returns this host's memory in MB, rounded down to a multiple of 256. A newer kernel
// may reserve slightly more, and a node with less memory than configured gets no jobs.
func hostMemory() uint64 {
	const step = 256
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return 4096 // only a flag default, which the user can override
	}
	return max(uint64(info.Totalram)*uint64(info.Unit)>>20/step*step, step)
}

func confInit(c *cli.Context) error {
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	nodes := cmp.Or(c.String("node"), host)
	names, err := hostlist.Expand(cmp.Or(c.String("controllers"), host))
	if err != nil {
		return fmt.Errorf("--controllers: %w", err)
	}
	var controllers []conf.Daemon
	for _, name := range names {
		controllers = append(controllers, conf.Daemon{Name: name, Addresses: []string{name}})
	}
	if c.Int("cpus") < 1 || c.Uint64("mem") < 1 {
		return errors.New("--cpus and --mem: want 1 or more")
	}
	var text bytes.Buffer
	err = conf.Init(&text, conf.Starter{
		Name: c.String("name"), TimeZone: conf.HostZone(),
		Controllers: controllers,
		Nodes:       []conf.StarterNodes{{Names: nodes, Cores: uint32(c.Int("cpus")), MemoryMB: c.Uint64("mem"), GRES: c.StringSlice("gres")}},
	})
	if err != nil {
		return err
	}
	return cmdline.WriteOutput(c, c.Args().First(), text.Bytes())
}

func confCheck(c *cli.Context) error {
	file, err := conf.Load(c.Args().First())
	if err == nil {
		err = errors.Join(file.CheckNames(c.Args().First(), naming.Check), file.CheckDormant(c.Args().First()))
	}
	if err == nil {
		warnOfUnknownNames(c, file)
		err = checkSubmitScript(file.Cluster.JobSubmit, c.App.ErrWriter)
		for _, k := range file.Dormant {
			fmt.Fprintf(c.App.ErrWriter, "Note: line %d: %s.\n", k.Line, k)
		}
		if names := file.Cluster.NamesWithoutTable(); len(names) > 0 {
			fmt.Fprintf(c.App.ErrWriter, "Note: no [[node]] table has %s; muster conf diff reports the names that have not joined.\n", hostlist.Compress(names))
		}
	}
	if c.Bool("json") {
		return errors.Join(err, cmdline.PrintJSON(c, describeCheck(c.Args().First(), file, err)))
	}
	if err != nil {
		return err
	}
	fmt.Printf("%s: cluster %s, %s, %s, %s: OK\n", c.Args().First(), file.Cluster.Name, english.Count(len(file.Controllers), "controller"),
		english.Count(len(file.Cluster.Nodes), "node"), english.Count(len(file.Cluster.Partitions), "partition"))
	printDefaults(c.App.Writer, file)
	return nil
}

// nameLookupTimeout bounds all lookups for one file.
const nameLookupTimeout = 10 * time.Second

// warnOfUnknownNames reports the users and groups in a file that this host does not know. That is no error, because
// the controllers may have another name service.
func warnOfUnknownNames(c *cli.Context, file *conf.File) {
	ctx, cancel := context.WithTimeout(c.Context, nameLookupTimeout)
	defer cancel()
	for _, n := range file.Names {
		var err error
		switch {
		case n.Kind == naming.User:
			_, err = nss.System{}.UserByName(ctx, n.Text)
		case n.Kind == naming.Group && !strings.EqualFold(n.Text, "ALL"):
			_, err = nss.System{}.Group(ctx, n.Text)
		}
		if errors.Is(err, nss.ErrUnknown) {
			fmt.Fprintf(c.App.ErrWriter, "Warning: line %d: %s: this host knows no %s %q; check its spelling and case.\n", n.Line, n.Key, n.Kind, n.Text)
		} else if err != nil {
			fmt.Fprintf(c.App.ErrWriter, "Warning: the users and groups of the file were not checked: %v.\n", err)
			return
		}
	}
}

// printDefaults says under which defaults a file was read, and what they give the keys that it omits.
func printDefaults(out io.Writer, file *conf.File) {
	if file.StatesDefaults() {
		fmt.Fprintf(out, "Defaults: %s\n", file.Cluster.Defaults)
	} else {
		fmt.Fprintf(out, "Defaults: %s, as in a new cluster; an existing cluster keeps its own\n", file.Cluster.Defaults)
	}
	for _, line := range file.Assumed() {
		fmt.Fprintf(out, "  %s\n", line)
	}
}

// describeCheck returns the output of muster conf check --json for the results of conf.Load.
func describeCheck(path string, file *conf.File, err error) v1.ConfigCheck {
	if err != nil {
		return v1.ConfigCheck{File: path, Problems: strings.Split(err.Error(), "\n")}
	}
	return v1.ConfigCheck{File: path, Valid: true, Problems: []string{}, Cluster: &v1.ConfigSummary{
		Name: file.Cluster.Name, ControllerCount: len(file.Controllers), NodeCount: len(file.Cluster.Nodes), PartitionCount: len(file.Cluster.Partitions),
		Defaults: file.Cluster.Defaults.String(),
	}}
}

// printClusterFile prints the text of a cluster file or, with --json, its keys and values.
func printClusterFile(c *cli.Context, text string) error {
	if !c.Bool("json") {
		_, err := io.WriteString(c.App.Writer, text)
		return err
	}
	values, err := conf.Values(text)
	if err != nil {
		return err
	}
	return cmdline.WriteUnstableJSON(c.App.Writer, values)
}

func confShow(c *cli.Context) error {
	if c.Bool("defaults") {
		return printClusterFile(c, conf.Defaults())
	}
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	text, err := doctor.CurrentConfiguration(client)
	if err != nil {
		return err
	}
	return printClusterFile(c, text)
}
