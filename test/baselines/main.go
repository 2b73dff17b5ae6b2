package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"muster/internal/gctune"
)

// gcPercent is the default of GOGC, as in muster sim.
const gcPercent = 400

func main() {
	gctune.SetPercent(gcPercent)
	if err := newApp().Run(os.Args); err != nil {
		fmt.Fprintln(os.Stderr, "baselines:", err)
		os.Exit(1)
	}
}

func newApp() *cli.App {
	app := &cli.App{
		Name:           "baselines",
		Usage:          "reproduce a published table of results from its traces",
		ExitErrHandler: func(*cli.Context, error) {}, // main prints the error
	}
	for _, name := range Tables() {
		app.Commands = append(app.Commands, &cli.Command{
			Name:      name,
			Usage:     Describe(name),
			UsageText: "go run ./test/baselines " + name + " --data DIR [--workload NAME] [--policy NAME] [--variant NAME] [--seeds N] [--format table|csv|json]",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "data", Required: true, Usage: "`DIR` that holds the traces, which may be compressed"},
				&cli.StringFlag{Name: "workload", Usage: "run only the workload `NAME` (default: all)"},
				&cli.StringFlag{Name: "policy", Usage: "run only the policy `NAME` (default: all)"},
				&cli.StringFlag{Name: "variant", Usage: "run only the variant `NAME` of the orders table: " + strings.Join(orderVariants, ", ") +
					"; or of the turns table: " + strings.Join(turnVariants, ", ")},
				&cli.IntFlag{Name: "seeds", DefaultText: "10, as published", Usage: "average the fgd table over `N` seeds"},
				&cli.StringFlag{Name: "format", Value: "table", Usage: "output `FORMAT`: table, csv, json"},
			},
			Action: printTable,
		})
	}
	return app
}

// printTable computes and prints the table named by the subcommand.
func printTable(c *cli.Context) error {
	if c.Args().Present() {
		return fmt.Errorf("%s: unexpected argument %q", c.Command.Name, c.Args().First())
	}
	if c.Int("seeds") < 0 {
		return fmt.Errorf("--seeds: %d, want 1 or more", c.Int("seeds"))
	}
	name := c.Command.Name
	rows, err := Table(name, Options{
		Data:     c.String("data"),
		Workload: c.String("workload"),
		Policy:   c.String("policy"),
		Variant:  c.String("variant"),
		Seeds:    c.Int("seeds"),
	})
	if err != nil {
		return err
	}
	switch format := c.String("format"); format {
	case "json":
		return writeJSON(c.App.Writer, name, rows)
	case "table", "csv":
		return writeRows(c.App.Writer, name, rows, format == "csv")
	default:
		return fmt.Errorf("--format: %q, want table, csv or json", format)
	}
}
