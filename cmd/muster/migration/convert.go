package migration

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"muster/cmd/muster/cmdline"
	"muster/conf"
	"muster/slurm/migrate"
)

func confCommand() *cli.Command {
	return &cli.Command{
		Name:      "conf",
		Usage:     "convert slurm.conf and its companion files to cluster.toml, and report every change of behavior",
		UsageText: "muster migrate conf [--quiet] [-o FILE] [/etc/slurm/slurm.conf]",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "write the cluster file to `FILE`, which must not exist (default: standard output)"},
			&cli.StringFlag{Name: "zone", Value: conf.HostZone(), Usage: "the cluster's time zone, as an IANA `NAME`"},
			&cli.BoolFlag{Name: "quiet", Usage: "report only the behavior changes"},
		},
		Action: cmdline.WithArgs(0, 1, "the slurm.conf to read", convertConf),
	}
}

func convertConf(c *cli.Context) error {
	path := c.Args().First()
	if path == "" {
		path = "/etc/slurm/slurm.conf"
	}
	r, invalid := migrate.FromSlurm(path, c.String("zone"))
	if r == nil {
		return invalid
	}
	if err := cmdline.WriteOutput(c, c.String("output"), r.File); err != nil {
		return err
	}
	if err := r.WriteReport(c.App.ErrWriter, c.Bool("quiet")); err != nil {
		return err
	}
	if invalid != nil {
		return fmt.Errorf("fix the following in the generated file, then run muster conf check: %w", invalid)
	}
	return nil
}
