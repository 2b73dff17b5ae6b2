package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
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
	server := &laptopserver.Server{Program: self, Home: home, MaxSilence: laptopTimeout, InspectSbatch: inspectSbatch}
	return server.Serve(ctx, os.Stdin, os.Stdout)
}

// inspectSbatch leaves it to sbatch to report an invalid command line or script.
func inspectSbatch(args []string, dir string) (result laptopserver.Sbatch) {
	has := func(given []opt.ParsedFlag, names ...string) bool {
		return slices.ContainsFunc(given, func(g opt.ParsedFlag) bool { return slices.Contains(names, g.Flag.Name) })
	}
	withSbatchInput(func(input *opt.Input) error {
		given, rest, err := opt.Getopt(args, input.Flags(), true)
		for err == nil && len(rest) > 0 && rest[0] == ":" { // which begins the next component of a heterogeneous job
			var more []opt.ParsedFlag
			more, rest, err = opt.Getopt(rest[1:], input.Flags(), true)
			given = append(given, more...)
		}
		result.HasScript = err != nil || has(given, "wrap") || len(rest) > 0 && rest[0] != "/dev/stdin"
		if err != nil || len(rest) == 0 {
			return err
		}
		directives, err := opt.ReadDirectives(readScriptHead(dir, rest[0]), rest[0], true, input.Site...)
		result.DecidesSnapshot = err == nil && has(slices.Concat(directives.Components...), "snapshot", "no-snapshot")
		return err
	})
	return result
}

// readScriptHead returns the start of a regular file, or nil. It must not read this process's own standard input.
func readScriptHead(dir, path string) []byte {
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer file.Close()
	head, _ := io.ReadAll(io.LimitReader(file, 1<<20))
	return head
}
