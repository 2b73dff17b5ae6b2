package main

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"muster/cmd/muster/cmdline"
	"muster/conf"
	"muster/ctld/store/restore"
)

func recoverCommand() *cli.Command {
	return &cli.Command{
		Name:  "recover",
		Usage: "recover from a permanently lost quorum by making a stopped controller the only member",
		UsageText: "muster controllers recover --data DIR [--conf FILE] [--next-job-id ID]\n\n" +
			"Stop all controllers and pick the most up-to-date one (see muster controllers list, or compare file\n" +
			"times). Run this command there and start it. Then move the data directories of the others\n" +
			"away, and run muster up or muster join on them. Jobs and changes that only they hold are lost.",
		Flags: []cli.Flag{
			stoppedDataFlag(),
			&cli.StringFlag{Name: "conf", Value: defaultConfigFile, Usage: "cluster configuration `FILE`"},
			nextJobIDFlag(),
		},
		Action: cmdline.NoArgs(func(c *cli.Context) error {
			nextJob, err := parseNextJobID(c)
			if err != nil {
				return err
			}
			file, err := conf.Load(c.String("conf"))
			if err != nil {
				return err
			}
			defer cmdline.CatchInterrupts(c)() // a partial recovery would reuse job IDs
			r, err := restore.Recover(c.Context, c.String("data"), file, nextJob, offlineLogger())
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(c.App.Writer, "%s is now the only controller, with the state up to index %d. The next job gets ID %d.\nStart it, "+
				"then move the data directories of the others away, and run muster up or muster join on them.\n"+
				"Keep those directories: they may hold later jobs and changes.\n", r.Name, r.Index, r.NextJob)
			return err
		}),
	}
}
