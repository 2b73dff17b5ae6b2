package main

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api/laptop"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/laptopserver"
	"muster/slurm/opt"
)

// laptopTimeout is how long a laptop may be unreachable before its srun ends.
const laptopTimeout = time.Minute

func serveLaptopCommand() *cli.Command {
	return &cli.Command{
		Name:   laptop.ServeCommand,
		Usage:  "serve the connection of muster login on standard input and output",
		Hidden: true,
		Action: cmdline.NoArgs(serveLaptop),
	}
}

func serveLaptop(c *cli.Context) error {
	self, selfErr := os.Executable()
	home, homeErr := os.UserHomeDir()
	if err := errors.Join(selfErr, homeErr); err != nil {
		return fmt.Errorf("serve a laptop: %w", err)
	}
	// A write to a lost connection must not end the process before it has hung up on its commands.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(c.Context, syscall.SIGHUP, syscall.SIGTERM)
	defer stop()
	server := &laptopserver.Server{Program: self, Home: home, MaxSilence: laptopTimeout, HasScript: namesScript}
	return server.Serve(ctx, os.Stdin, os.Stdout)
}

// namesScript reports whether a command line of sbatch has a script or --wrap, or is invalid.
func namesScript(args []string) bool {
	var isNamed bool
	err := withSbatchInput(func(input *opt.Input) error {
		for rest := args; ; rest = rest[1:] {
			given, operands, err := opt.Getopt(rest, input.Flags(), true)
			isNamed = isNamed || slices.ContainsFunc(given, func(g opt.ParsedFlag) bool { return g.Flag.Name == "wrap" })
			if rest = operands; err != nil || len(rest) == 0 {
				return err
			}
			if rest[0] != ":" { // which begins the next component of a heterogeneous job
				isNamed = true
				return nil
			}
		}
	})
	return isNamed || err != nil
}
