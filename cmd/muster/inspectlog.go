package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"muster/cmd/muster/cmdline"
	"muster/ctld/store/restore"
)

func stoppedDataFlag() cli.Flag {
	return &cli.StringFlag{Name: "data", Usage: "data directory `DIR` of the stopped controller", Required: true}
}

// offlineLogger returns the logger of the commands that work on a stopped controller.
func offlineLogger() *slog.Logger {
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func inspectLogCommand() *cli.Command {
	return &cli.Command{
		Name:  "inspect-log",
		Usage: "list the Raft log of a stopped controller, or find the entry that crashes it",
		UsageText: "muster controllers inspect-log --data DIR [--from INDEX] [--to INDEX] [--replay] [--json]\n\n" +
			"Prints one line for each command. N is its position in the entry, and TIME is in UTC. With --replay,\n" +
			"the commands after the newest snapshot are also applied in memory, one at a time, until one panics,\n" +
			"fails or exceeds a limit. Remove that command with muster controllers skip-entry.",
		Flags: []cli.Flag{
			stoppedDataFlag(),
			&cli.Uint64Flag{Name: "from", Usage: "first `INDEX` to list", DefaultText: "the start of the log"},
			&cli.Uint64Flag{Name: "to", Usage: "last `INDEX` to list or replay", DefaultText: "the end of the log"},
			&cli.BoolFlag{Name: "replay", Usage: "apply the commands in memory and stop at the first that cannot be applied"},
			&cli.UintFlag{Name: "max-memory", Value: 512, Usage: "with --replay, stop at a command that takes more than `MIB` of memory"},
			&cli.DurationFlag{Name: "timeout", Value: time.Minute, Usage: "with --replay, stop at a command that takes longer than `TIME`"},
			&cli.BoolFlag{Name: "json", Usage: "print one JSON object per command (unstable: it may change in any release)"},
		},
		Action: cmdline.NoArgs(func(c *cli.Context) error {
			opts := restore.InspectOptions{
				From:      c.Uint64("from"),
				To:        c.Uint64("to"),
				Replay:    c.Bool("replay"),
				MaxMemory: uint64(c.Uint("max-memory")) << 20,
				JSON:      c.Bool("json"),
				Timeout:   c.Duration("timeout"),
			}
			if !opts.Replay && (c.IsSet("max-memory") || c.IsSet("timeout")) {
				return errors.New("--max-memory and --timeout need --replay")
			}
			if opts.To != 0 && opts.To < opts.From {
				return errors.New("--to must not be less than --from")
			}
			return restore.InspectLog(c.App.Writer, c.String("data"), opts, offlineLogger())
		}),
	}
}

func skipEntryCommand() *cli.Command {
	return &cli.Command{
		Name:  "skip-entry",
		Usage: "remove a command that crashes the controllers from the Raft log of a stopped controller",
		UsageText: "muster controllers skip-entry --data DIR [--command N | --all] INDEX\n\n" +
			"Stop all controllers and find INDEX and N with muster controllers inspect-log --replay. Run this command\n" +
			"with the same INDEX and N on every controller, then start them. All other commands are kept.",
		Flags: []cli.Flag{
			stoppedDataFlag(),
			&cli.IntSliceFlag{Name: "command", Usage: "position `N` of the command in the entry; may be repeated; optional if the entry has only one"},
			&cli.BoolFlag{Name: "all", Usage: "remove all commands of the entry"},
		},
		Action: cmdline.WithArgs(1, 1, "the index of a log entry", func(c *cli.Context) error {
			index, err := strconv.ParseUint(c.Args().First(), 10, 64)
			if err != nil || index == 0 {
				return fmt.Errorf("invalid index %q; use a number from muster controllers inspect-log", c.Args().First())
			}
			opts := restore.SkipOptions{Index: index, Commands: c.IntSlice("command"), All: c.Bool("all")}
			if opts.All && len(opts.Commands) > 0 {
				return errors.New("--command and --all cannot be combined")
			}
			defer cmdline.CatchInterrupts(c)() // to finish rewriting the log
			return restore.SkipEntry(c.App.Writer, c.String("data"), opts, offlineLogger())
		}),
	}
}
