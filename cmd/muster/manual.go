package main

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"muster/conf"
	"muster/internal/manpage/climan"
)

// manualCommand is hidden because only make install and the package build use it.
func manualCommand() *cli.Command {
	return &cli.Command{
		Name:      "manual",
		Usage:     "print the source of a manual page",
		ArgsUsage: "muster|cluster.toml",
		Hidden:    true,
		Action: func(c *cli.Context) error {
			page := climan.Page(c.App, 1)
			page.SeeAlso = []string{"musterd(8)", "cluster.toml(5)", "scontrol(1)", "sacctmgr(1)"}
			switch name := c.Args().First(); name {
			case "muster":
			case "cluster.toml":
				page = conf.ManualPage()
			default:
				return fmt.Errorf("unknown manual page %q; want muster or cluster.toml", name)
			}
			_, err := fmt.Fprint(c.App.Writer, page)
			return err
		},
	}
}
