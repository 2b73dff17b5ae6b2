package migration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
)

// requestTimeout allows for loading a large tree of accounts.
const requestTimeout = 5 * time.Minute

// Command returns muster migrate.
func Command() *cli.Command {
	return &cli.Command{
		Name:  "migrate",
		Usage: "move the configuration, accounts and history of a Slurm cluster to Muster",
		Subcommands: []*cli.Command{{
			Name:      "export",
			Usage:     "write an archive of the Slurm cluster that this host belongs to, without changing it",
			UsageText: "muster migrate export [--slurm-bin DIR] ARCHIVE",
			Flags:     []cli.Flag{&cli.StringFlag{Name: "slurm-bin", Usage: "`DIR` with Slurm's commands (default: the first in PATH that are not Muster's)"}},
			Action:    cmdline.WithArgs(1, 1, "the archive to write", runExport),
		}, confCommand(), {
			Name:      "import",
			Usage:     "load an archive into this cluster; repeat it after an interruption, or with a later export",
			UsageText: "muster migrate import [--clean] [--force] ARCHIVE\n   muster migrate import --conf-to DIR ARCHIVE",
			Flags: []cli.Flag{
				&cli.BoolFlag{Name: "clean", Usage: "delete the accounts, users, associations, QOS, resources and reservations that the archive lacks"},
				&cli.BoolFlag{Name: "force", Usage: "import an archive that is older than the last one, which rolls back accounts, usage and reservations"},
				&cli.StringFlag{Name: "conf-to", Usage: "only extract Slurm's configuration files to the new directory `DIR`, for muster migrate conf; needs no cluster"},
			},
			Action: withArchive(runImport, importIncomplete),
		}, {
			Name:      "verify",
			Usage:     "compare limits, job counts, usage and fair share with Slurm's figures in an archive; exit with 1 on a difference",
			UsageText: "muster migrate verify [--json] ARCHIVE",
			Flags:     []cli.Flag{cmdline.JSONFlag()},
			Action:    withArchive(runVerify, "the comparison is incomplete, and nothing was changed"),
		}},
	}
}

func runExport(c *cli.Context) error {
	dirs := filepath.SplitList(os.Getenv("PATH"))
	if c.IsSet("slurm-bin") {
		dir, err := filepath.Abs(c.String("slurm-bin"))
		if err != nil {
			return err
		}
		dirs = []string{dir}
	}
	slurm, err := findSlurm(dirs)
	if err != nil {
		return err
	}
	defer cmdline.CatchInterrupts(c)() // to stop Slurm's commands and remove the temporary file
	return export(c.Context, slurm, c.Args().First(), c.App.Writer, c.App.ErrWriter)
}

// withArchive returns an action that calls run with the open archive. ifInterrupted describes what a signal leaves.
func withArchive(run func(*cli.Context, *archive) error, ifInterrupted string) cli.ActionFunc {
	return cmdline.WithArgs(1, 1, "an archive", func(c *cli.Context) error {
		defer cmdline.CatchInterrupts(c)()
		err := cmdline.Await(c.Context, func() error {
			a, err := openArchive(c.Args().First(), c.App.ErrWriter)
			if err != nil {
				return err
			}
			defer a.Close()
			return run(c, a)
		})
		if err != nil && c.Err() != nil {
			return fmt.Errorf("%w; %s", err, ifInterrupted)
		}
		return err
	})
}

func runImport(c *cli.Context, a *archive) error {
	if dir := c.String("conf-to"); dir != "" {
		if c.Bool("clean") || c.Bool("force") {
			return errors.New("--conf-to changes no cluster; omit --clean and --force")
		}
		return a.extractConfig(dir)
	}
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	client.SetTimeout(requestTimeout)
	return (&importer{archive: a, client: client, path: c.Args().First(), clean: c.Bool("clean"), force: c.Bool("force"), out: c.App.Writer}).run()
}

func runVerify(c *cli.Context, a *archive) error {
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	client.SetTimeout(requestTimeout)
	v := &verifier{archive: a, client: client}
	if err := v.run(); err != nil {
		return err
	}
	if c.Bool("json") {
		err = cmdline.PrintJSON(c, v1.MigrationVerification{Compared: cmdline.List(v.Compared), Notes: cmdline.List(v.Notes), Differences: cmdline.List(v.Differences)})
	} else {
		printList(c.App.Writer, "Compared", v.Compared)
		printList(c.App.Writer, "Notes", v.Notes)
		printList(c.App.Writer, "Differences", v.Differences)
		if len(v.Differences) == 0 {
			fmt.Fprintln(c.App.Writer, "No differences.")
		}
	}
	if err == nil && len(v.Differences) > 0 {
		return fmt.Errorf("the cluster differs from Slurm's export of %s", a.Time.Format(time.DateTime))
	}
	return err
}
