// Command muster-shepherd is the parent of every job process on a node. noded starts it and
// reconnects to it after a restart. Its subcommands are internal helpers for launching tasks.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"

	"muster/internal/gctune"
	"muster/internal/process"
	"muster/noded/data/joboutput/fileread"
	"muster/noded/shepherd"
	"muster/noded/shepherd/launcher"
	"muster/noded/steps/pmi"
	"muster/noded/steps/x11proxy"
	"muster/noded/telemetry/progress/filewatch"
)

// gcPercent is the default of GOGC. The live heap is so small that 100 would collect constantly.
const gcPercent = 400

// Keep the main thread out of the launch pool: launch threads join jobs' cgroups, and the main
// thread represents the whole process there.
func init() { runtime.LockOSThread() }

func main() {
	if len(os.Args) > 1 && os.Args[1] == shepherd.TaskPrologCommand {
		os.Exit(launcher.TaskPrologMain(os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == shepherd.SuperviseCommand {
		os.Exit(shepherd.SuperviseMain(os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == shepherd.AsUserCommand {
		os.Exit(shepherd.AsUserMain(os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == shepherd.LoginEnvCommand {
		os.Exit(shepherd.LoginEnvMain(os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == filewatch.Command {
		runHelper(filewatch.Serve)
	}
	if len(os.Args) > 1 && os.Args[1] == fileread.Command {
		runHelper(fileread.Serve)
	}
	if len(os.Args) > 1 && os.Args[1] == shepherd.WriteFileCommand {
		runHelper(shepherd.WriteFile)
	}
	if len(os.Args) > 1 && os.Args[1] == shepherd.AppendFileCommand {
		runHelper(shepherd.AppendFile)
	}
	if len(os.Args) > 1 && os.Args[1] == pmi.HostCommand {
		if err := pmi.Host(); err != nil {
			fmt.Fprintln(os.Stderr, "muster-shepherd: PMI server failed:", err)
			os.Exit(1)
		}
		return
	}
	if len(os.Args) > 1 && os.Args[1] == x11proxy.Command {
		if err := x11proxy.Main(); err != nil {
			fmt.Fprintln(os.Stderr, "muster-shepherd: X11 proxy failed:", err)
			os.Exit(1)
		}
		return
	}
	if err := process.ExecWithTimerSlack(process.DaemonTimerSlack); err != nil {
		fmt.Fprintln(os.Stderr, "muster-shepherd: keeping the default timer slack:", err)
	}
	gctune.SetPercent(gcPercent)
	err := launcher.Main(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "muster-shepherd:", err)
		os.Exit(1)
	}
}

// runHelper runs a subcommand as the user named in its arguments, and exits.
func runHelper(serve func(io.Reader, io.Writer) error) {
	if err := shepherd.RunHelper(os.Args[2:], serve); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}
