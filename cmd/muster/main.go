// Command muster is the administration tool of a Muster cluster. Its subcommands manage the
// configuration, controllers, certificates and backups, produce reports, explain pending jobs, and
// run development clusters and simulations. Each subcommand is defined in the file of the same
// name.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/sim"
	"muster/internal/version"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, newApp(), os.Args); err != nil {
		fmt.Fprintln(os.Stderr, "muster:", err)
		var apiErr *api.Error
		if errors.As(err, &apiErr) && apiErr.Hint != "" {
			fmt.Fprintln(os.Stderr, "muster:", apiErr.Hint)
		}
		stop()
		var statusErr *statusError
		if errors.As(err, &statusErr) {
			os.Exit(statusErr.status)
		}
		os.Exit(1)
	}
}

// run executes a command line, accepting flags before or after arguments.
func run(ctx context.Context, app *cli.App, args []string) error {
	return app.RunContext(ctx, cmdline.HoistFlags(app.Commands, args))
}

func newApp() *cli.App {
	return &cli.App{
		Name:                 "muster",
		Usage:                "administer a Muster cluster",
		EnableBashCompletion: true,
		Suggest:              true,
		Version:              version.Number,
		ExitErrHandler:       func(*cli.Context, error) {}, // main prints the error
		Commands: []*cli.Command{
			adoptCommand(),
			auditCommand(),
			backupCommand(),
			cacheCommand(),
			certsCommand(),
			completionCommand(),
			confCommand(),
			controllersCommand(),
			devCommand(),
			doctorCommand(),
			eventsCommand(),
			gresCommand(),
			healthCommand(),
			importCommand(),
			incidentsCommand(),
			initCommand(),
			joinCommand(),
			logsCommand(),
			manualCommand(),
			policyCommand(),
			quotaCommand(),
			reportCommand(),
			rerunCommand(),
			restoreCommand(),
			sim.Command(),
			tokenCommand(),
			topCommand(),
			webCommand(),
			whyCommand(),
		},
	}
}
