package main

import (
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"muster/cmd/muster/cmdline"
	"muster/conf"
	"muster/slurm/migrate"
)

func confImportCommand() *cli.Command {
	return &cli.Command{
		Name:      "import",
		Usage:     "convert slurm.conf and its companion files to cluster.toml, and report every change of behavior",
		UsageText: "muster conf import [--quiet] [-o FILE] [/etc/slurm/slurm.conf]",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "write the cluster file to `FILE`, which must not exist (default: standard output)"},
			&cli.StringFlag{Name: "zone", Value: conf.HostZone(), Usage: "the cluster's time zone, as an IANA `NAME`"},
			&cli.BoolFlag{Name: "quiet", Usage: "report only the behavior changes"},
		},
		Action: confImport,
	}
}

func confImport(c *cli.Context) error {
	if err := cmdline.CheckArgs(c, 0, 1, "the slurm.conf to read"); err != nil {
		return err
	}
	path := c.Args().First()
	if path == "" {
		path = "/etc/slurm/slurm.conf"
	}
	r, invalid := migrate.FromSlurm(path, c.String("zone"))
	if r == nil {
		return invalid
	}
	if err := writeImported(c, r.File); err != nil {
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

// writeImported writes the generated cluster file to --output or standard output.
func writeImported(c *cli.Context, text []byte) error {
	name := c.String("output")
	if name == "" {
		_, err := c.App.Writer.Write(text)
		return err
	}
	f, err := createClusterFile(name)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}
