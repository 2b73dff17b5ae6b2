// Command muster does what Slurm's commands do not. Its subcommands explain jobs, show usage and health,
// manage the configuration, controllers, certificates and backups, and run development clusters and
// simulations. Each subcommand is defined in the file of the same name.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/migration"
	"muster/cmd/muster/sim"
	"muster/internal/table"
	"muster/internal/version"
)

func main() {
	if os.Getpid() == 1 {
		status, err := cmdline.RunAsInit()
		if err != nil {
			fmt.Fprintln(os.Stderr, "muster:", err)
			status = 1
		}
		os.Exit(status)
	}
	if err := run(context.Background(), newApp(), os.Args); err != nil {
		if text := err.Error(); text != "" { // muster ssh only passes on a command's status
			fmt.Fprintln(os.Stderr, "muster:", text)
		}
		var apiErr *api.Error
		if errors.As(err, &apiErr) && apiErr.Hint != "" {
			fmt.Fprintln(os.Stderr, "muster:", apiErr.Hint)
		}
		var statusErr *statusError
		if errors.As(err, &statusErr) {
			os.Exit(statusErr.status)
		}
		os.Exit(1)
	}
}

// run executes a command line, accepting flags before or after arguments.
func run(ctx context.Context, app *cli.App, args []string) error {
	if len(args) > 1 && args[1] == completeCommand {
		return printCompletions(app, args[2:])
	}
	var errUnknown error
	app.CommandNotFound = func(c *cli.Context, name string) { errUnknown = unknownCommand(c, name) }
	args = cmdline.HoistFlags(app.Commands, args)
	if err := cmdline.CheckDurations(app.Commands, args); err != nil {
		return err
	}
	if err := app.RunContext(ctx, args); err != nil {
		return err
	}
	return errUnknown
}

// commandGroup holds the commands for one audience.
type commandGroup struct {
	title    string
	commands []*cli.Command
}

func commandGroups() []commandGroup {
	return []commandGroup{
		{"For users", []*cli.Command{
			whyCommand(),
			jobsCommand(),
			logsCommand(),
			waitCommand(),
			rerunCommand(),
			diffCommand(),
			notifyCommand(),
			openCommand(),
			sshCommand(),
			portForwardCommand(),
			serviceCommand(),
			topCommand(),
			webCommand(),
			quotaCommand(),
			reportCommand(),
			incidentsCommand(),
			eventsCommand(),
			cacheCommand(),
			completionCommand(),
			serveLaptopCommand(),
		}},
		{"For operators", []*cli.Command{
			healthCommand(),
			doctorCommand(),
			auditCommand(),
			gresCommand(),
		}},
		{"For administrators", []*cli.Command{
			initCommand(),
			joinCommand(),
			upCommand(),
			secretsCommand(),
			tokenCommand(),
			confCommand(),
			accountsCommand(),
			controllersCommand(),
			upgradeCommand(),
			rolloutCommand(),
			certsCommand(),
			backupCommand(),
			restoreCommand(),
			migration.Command(),
			adoptCommand(),
			manualCommand(),
		}},
		{"For trying things out", []*cli.Command{
			devCommand(),
			sim.Command(),
		}},
	}
}

const appDescription = `Submit and manage jobs with Slurm's commands: sbatch, srun, salloc, squeue,
scancel, sinfo, sacct and scontrol.`

func newApp() *cli.App {
	app := &cli.App{
		Name:           "muster",
		Usage:          "explain jobs, and observe and administer a Muster cluster",
		Description:    appDescription,
		HelpName:       "muster",
		Writer:         os.Stdout,
		Suggest:        true,
		Version:        version.String(),
		ExitErrHandler: func(*cli.Context, error) {}, // main prints the error
	}
	groups := commandGroups()
	for _, group := range groups {
		app.Commands = append(app.Commands, group.commands...)
	}
	app.CustomAppHelpTemplate = appHelp(app, groups, table.Width(os.Stdout))
	return app
}

// appHelp returns the text of muster --help. The categories of urfave/cli would be in alphabetical order.
func appHelp(app *cli.App, groups []commandGroup, width int) string {
	var text strings.Builder
	fmt.Fprintf(&text, "muster - %s\n\nUsage: muster COMMAND [OPTIONS...]\n\n%s\n", app.Usage, app.Description)
	for _, group := range groups {
		fmt.Fprintf(&text, "\n%s:\n", group.title)
		for _, command := range group.commands {
			if !command.Hidden {
				fmt.Fprintf(&text, "  %-12s\t%s\n", command.Name, command.Usage)
			}
		}
	}
	text.WriteString("\nRun muster COMMAND --help for its options. Every query accepts --json.\nmuster --version prints the version.\n")
	return table.Format(text.String(), width, 1)
}
