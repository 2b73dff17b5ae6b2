package sim

import (
	"fmt"
	"os"

	"github.com/urfave/cli/v2"

	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/sched/cyclelog"
)

func simReplayCommand() *cli.Command {
	return &cli.Command{
		Name:      "replay",
		Usage:     "rerun recorded scheduling cycles and verify that they produce identical plans",
		UsageText: "muster sim replay DIR|FILE...",
		Flags:     []cli.Flag{&cli.BoolFlag{Name: "verbose", Usage: "print a line for every cycle"}, cmdline.UnstableJSONFlag()},
		Action:    simReplay,
	}
}

// replayedCycle is an element of the output of --json.
type replayedCycle struct {
	File       string `json:"file"`
	Same       bool   `json:"same_plan"`
	Difference string `json:"difference,omitempty"`
	Pending    int    `json:"pending"`
	Starts     int    `json:"starts"`
}

func simReplay(c *cli.Context) error {
	if c.NArg() == 0 {
		return fmt.Errorf("got no arguments, want a directory of recorded cycles or files from it; see %s --help", c.Command.HelpName)
	}
	var files []string
	for _, arg := range c.Args().Slice() {
		info, err := os.Stat(arg)
		if err != nil {
			return err
		}
		if !info.IsDir() {
			files = append(files, arg)
			continue
		}
		list, err := cyclelog.Files(arg)
		if err != nil {
			return err
		}
		files = append(files, list...)
	}
	different := 0
	var cycles []replayedCycle
	for _, f := range files {
		r, err := cyclelog.Replay(f)
		if err != nil {
			return err
		}
		if !r.Same {
			different++
		}
		switch {
		case c.Bool("json"):
			cycles = append(cycles, replayedCycle{File: f, Same: r.Same, Difference: r.Difference, Pending: r.Pending, Starts: r.Starts})
		case !r.Same:
			fmt.Printf("%s: plan differs: %s\n", f, r.Difference)
		case c.Bool("verbose"):
			fmt.Printf("%s: identical plan, %d pending, %d starts\n", f, r.Pending, r.Starts)
		}
	}
	if !c.Bool("json") {
		fmt.Printf("%d cycles replayed, %d plans differ\n", len(files), different)
	} else if err := cmdline.WriteUnstableJSON(c.App.Writer, v1.NewList(cycles)); err != nil {
		return err
	}
	if different > 0 {
		return fmt.Errorf("%d of %d plans differ", different, len(files))
	}
	return nil
}
