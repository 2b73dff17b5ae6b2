// Command muster-shepherd is the parent of every job process on a node. noded starts it and
// reconnects to it after a restart. Its subcommands are internal helpers for launching tasks.
package main

import (
	"errors"
	"flag"
	"fmt"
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
	if len(os.Args) > 1 {
		runSubcommand(os.Args[1], os.Args[2:])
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

// runSubcommand runs the named subcommand and exits. It returns if there is no such subcommand.
func runSubcommand(name string, args []string) {
	switch name {
	case shepherd.TaskPrologCommand:
		os.Exit(launcher.TaskPrologMain(args))
	case shepherd.SuperviseCommand:
		os.Exit(shepherd.SuperviseMain(args))
	case shepherd.AsUserCommand:
		os.Exit(shepherd.AsUserMain(args))
	case shepherd.LoginEnvCommand:
		os.Exit(shepherd.LoginEnvMain(args))
	case filewatch.Command:
		exit("", shepherd.RunHelper(args, filewatch.Serve))
	case fileread.Command:
		exit("", shepherd.RunHelper(args, fileread.Serve))
	case shepherd.WriteFileCommand:
		exit("", shepherd.RunHelper(args, shepherd.WriteFile))
	case shepherd.AppendFileCommand:
		exit("", shepherd.RunHelper(args, shepherd.AppendFile))
	case shepherd.ResolveDirCommand:
		exit("", shepherd.ResolveDir(args, os.Stdout))
	case pmi.HostCommand:
		exit("muster-shepherd: PMI server failed: ", pmi.Host())
	case x11proxy.Command:
		exit("muster-shepherd: X11 proxy failed: ", x11proxy.Main())
	}
}

// exit ends the process with the result of a subcommand. It prints an error after prefix.
func exit(prefix string, err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s%v\n", prefix, err)
		os.Exit(1)
	}
	os.Exit(0)
}
