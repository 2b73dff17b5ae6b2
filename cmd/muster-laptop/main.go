// Command muster-laptop is the muster of a user's own computer, which runs Linux, macOS or Windows. It keeps one ssh to a
// login host open, sends the changes of a project there, and runs the cluster's own commands; see package api/laptop.
package main

import (
	"errors"
	"fmt"
	"os"

	"muster/cmd/muster-laptop/connection"
	"muster/cmd/muster-laptop/statedir"
	"muster/internal/english"
	"muster/internal/version"
)

const usage = `muster - work on a Muster cluster from your own computer

Usage: muster COMMAND [OPTIONS...]

  login [--program PATH] [SSH_OPTION...] [USER@]HOST
      Connect to a login host with your ssh. PATH is that of muster there.
  logout
      Close the connection. Batch jobs keep running.
  sbatch, srun, salloc, open, rerun, diff
      Send the changes of this folder's code to ~/projects/NAME, and run the
      command there. sbatch takes a snapshot unless you add --no-snapshot.
  squeue, scancel, logs, why, wait, and every other command of the cluster
      Run it there. After a login, muster help lists those that are not Slurm's.
  pull [--force] [PATH...]
      Fetch files of the cluster's copy or, without PATH, its edits of the code.
      --force replaces files that you have changed here.
  push [--force] [--to DIR] [--take-over] [PATH...]
      Send the changes, and also PATH if it is not code. --force replaces the
      cluster's edits of PATH. --to chooses the folder of the copy from now on.
      --take-over claims the copy of a folder that this one replaces.
`

// connectionFailure is the exit status for a connection that fails, as with ssh.
const connectionFailure = 255

// statusError ends the program with a status other than 1. It prints nothing if its error is nil.
type statusError struct {
	status int
	err    error
}

func (e *statusError) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

func main() {
	err := run(os.Args[1:])
	if err == nil {
		return
	}
	if text := err.Error(); text != "" {
		warn("%s", text)
	}
	if failure, ok := errors.AsType[*statusError](err); ok {
		os.Exit(failure.status)
	}
	os.Exit(1)
}

// warn prints a message, which may hold names that the cluster has chosen.
func warn(format string, args ...any) {
	fmt.Fprintln(os.Stderr, "muster:", english.PrintableLines(fmt.Sprintf(format, args...)))
}

func run(args []string) error {
	if len(args) == 2 && args[0] == "help" { // the cluster's muster knows neither Slurm's commands nor this program's
		args = []string{args[1], "--help"}
	}
	if len(args) == 0 || isHelp(args) {
		_, err := fmt.Print(usage)
		return err
	}
	switch {
	case args[0] == connection.HoldCommand:
		connection.Hold(os.Stdin, os.Stdout)
		return nil
	case os.Getenv(connection.PromptVariable) != "":
		return connection.Ask(args[0], os.Stdout)
	case args[0] == "--version":
		_, err := fmt.Println("muster version", version.Number, "(for a laptop)")
		return err
	}
	dir, err := statedir.Open()
	if err != nil {
		return err
	}
	switch args[0] {
	case "login":
		return login(dir, args[1:])
	case "logout":
		return logout(dir, args[1:])
	case "help":
		if len(args) == 1 {
			return help(dir)
		}
	}
	c, err := currentCluster(dir)
	if err != nil {
		return err
	}
	switch args[0] {
	case "push":
		return c.push(args[1:])
	case "pull":
		return c.pull(args[1:])
	}
	return c.run(args)
}

// help prints the commands of this program and, after a login, those of the cluster.
func help(dir statedir.Dir) error {
	fmt.Print(usage)
	c, err := currentCluster(dir)
	if errors.Is(err, errNotLoggedIn) {
		return nil
	}
	if err != nil {
		return err
	}
	fmt.Printf("\nOn %s:\n\n", c.login.Host)
	return c.run([]string{"help"})
}

// isHelp reports whether the arguments ask for the help of this program, and not for that of a command on the cluster.
func isHelp(args []string) bool {
	switch args[0] {
	case "login", "logout", "push", "pull", "help":
		args = args[1:]
	}
	return len(args) > 0 && (args[0] == "-h" || args[0] == "--help")
}
