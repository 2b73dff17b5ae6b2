package main

import (
	"fmt"
	"math"

	"github.com/urfave/cli/v2"

	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/setup"
)

func initCommand() *cli.Command {
	return &cli.Command{
		Name:      "init",
		Usage:     "create a cluster with this host as its first controller",
		UsageText: "muster init [--name NAME] [--conf FILE | --import /etc/slurm/slurm.conf] [--node | --lab]",
		Description: "Run as root. It creates the certificate authority and /etc/muster/cluster.toml, starts the services, and\n" +
			"prints the muster join commands for the other hosts. It keeps existing keys, data and configuration, so it is\n" +
			"safe to run again. For automation, use muster up.",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "name", DefaultText: "cluster", Usage: "`NAME` of the cluster, which cannot be changed later"},
			&cli.StringFlag{Name: "conf", Usage: "use a copy of this cluster `FILE` instead of generating one"},
			&cli.StringFlag{Name: "import", Usage: "convert this slurm.conf `FILE`, and list the changes in behavior"},
			&cli.BoolFlag{Name: "node", Usage: "run jobs on this host too"},
			&cli.BoolFlag{Name: "lab", Usage: "like --node, and let users submit jobs on every node that joins"},
			&cli.StringFlag{Name: "controller", DefaultText: "the short host name", Usage: "`NAME` of this controller"},
			&cli.StringFlag{Name: "address", DefaultText: "the controller's name", Usage: "`HOST` name or IP address at which other hosts reach this controller"},
			portFlag("port", "6817", "`PORT` of the controllers; change it to run beside Slurm"),
			portFlag("node-port", "6818", "`PORT` of the compute nodes; change it to run beside Slurm"),
			portFlag("http-port", "6820", "`PORT` of the web interface, the REST API and the metrics"),
		}, hostFlags()...),
		Action: cmdline.NoArgs(initCluster),
	}
}

func initCluster(c *cli.Context) error {
	o := setup.InitOptions{
		Timeout:    setupTimeout(c),
		Name:       c.String("name"),
		Config:     c.String("conf"),
		Import:     c.String("import"),
		Controller: c.String("controller"),
		Address:    c.String("address"),
		Port:       uint16(c.Uint("port")),
		NodePort:   uint16(c.Uint("node-port")),
		HTTPPort:   uint16(c.Uint("http-port")),
		Node:       c.Bool("node") || c.Bool("lab"),
		Lab:        c.Bool("lab"),
	}
	return runSetup(c, func(host *setup.Host) error { return host.Init(c.Context, o) })
}

func portFlag(name, defaultText, usage string) cli.Flag {
	validate := func(_ *cli.Context, port uint) error {
		if port == 0 || port > math.MaxUint16 {
			return fmt.Errorf("--%s %d: want 1 to %d", name, port, math.MaxUint16)
		}
		return nil
	}
	return &cli.UintFlag{Name: name, DefaultText: defaultText, Usage: usage, Action: validate}
}
