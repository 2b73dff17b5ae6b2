// Command muster-user-helper builds containers, stages data, fills the node's cache, serves muster ssh and snapshots, tests the node and examines the output of failed jobs.
// noded runs it as the job's user; see package noded/container. Under the name enroot, it is the command of package noded/container/enroot.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"muster/api/remote"
	"muster/health"
	"muster/noded/container"
	"muster/noded/container/bundle"
	"muster/noded/container/enroot"
	"muster/noded/container/sandbox"
	"muster/noded/data/codeview"
	"muster/noded/data/postmortem"
	"muster/noded/data/transfer"
	"muster/noded/health/selftest"
	"muster/noded/shepherd"
	"muster/noded/shepherd/launcher"
	"muster/noded/steps/sshserver"
)

// Keep the main thread out of the container's namespaces: it represents the whole process in /proc/self.
func init() { runtime.LockOSThread() }

func main() {
	if filepath.Base(os.Args[0]) == enroot.Program {
		os.Exit(enroot.Main(os.Args[1:]))
	}
	os.Exit(run(os.Args[1:]))
}

// run executes a subcommand and returns the exit code.
func run(args []string) int {
	command := ""
	if len(args) > 0 {
		command = args[0]
		args = args[1:]
	}
	switch {
	case command == container.StartCommand && len(args) == 1:
		return reportToParent(start(args[0]))
	case command == container.EnterCommand && len(args) >= 2:
		return enter(args[0], args[1:])
	case command == container.StopCommand && len(args) == 1:
		return reportToParent(stop(args[0]))
	case command == sandbox.MonitorCommand && len(args) >= 1:
		return exitCode(monitor(args[0], strings.Join(args[1:], " ")))
	case command == sandbox.ExecCommand && len(args) == 1:
		fd, err := strconv.Atoi(args[0])
		if err != nil {
			return exitCode(err)
		}
		return sandbox.Exec(fd)
	case command == transfer.Command && len(args) == 0:
		return stage()
	case command == container.TransferCommand && len(args) == 5:
		maxBytes, err := strconv.ParseInt(args[1], 10, 64)
		if err != nil {
			return exitCode(err)
		}
		return exitCode(sandbox.Transfer(args[0], maxBytes, args[3], args[2]+args[4]))
	case command == container.ProbeCommand && len(args) == 1:
		return probe(args[0])
	case command == postmortem.Command:
		return exitCode(shepherd.RunHelper(args, postmortem.Serve))
	case command == shepherd.ViewCommand:
		return exitCode(shepherd.RunHelper(args, codeview.Main))
	case command == codeview.CheckCommand:
		return exitCode(shepherd.RunHelper(args, codeview.ServeCheck))
	case command == health.BuiltinCommand && len(args) == 2:
		return selftest.Main(args[0], args[1])
	case command == remote.Command:
		return serveSSH()
	case command == container.PrefetchCommand && len(args) == 0:
		return exitCode(sandbox.Prefetch(context.Background(), os.Stdin))
	case command == container.NoopCommand:
		return 0
	case command == bundle.Command:
		return bundleExitCode(bundle.Main(args))
	case command == sandbox.SaveCommand && len(args) == 1:
		return reportToParent(sandbox.Save(args[0]))
	case command == sandbox.ReportEnvCommand:
		return exitCode(sandbox.ReportEnv())
	}
	fmt.Fprintf(os.Stderr, "%s is started by the node daemon, not by hand; to run a container, use srun --container-image\n", container.Program)
	return 2
}

// exitCode prints an error, if there is one, and returns the matching exit code.
func exitCode(err error) int {
	if err != nil {
		sandbox.PrintError(err)
		return 1
	}
	return 0
}

// reportToParent is like exitCode for the subcommands whose errors the parent process passes on to the user.
func reportToParent(err error) int {
	if err != nil {
		fmt.Fprint(os.NewFile(shepherd.ControlFD, "control"), err)
		return 1
	}
	return 0
}

// stage implements transfer.Command. noded adds the context to the error message.
func stage() int {
	if err := transfer.Main(context.Background(), os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// serveSSH implements remote.Command. It always succeeds, because a broken connection is not a failure of the job.
func serveSSH() int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGHUP, syscall.SIGINT)
	defer stop()
	if err := sshserver.Serve(ctx, os.Stdin, os.Stdout); err != nil {
		sandbox.PrintError(err)
	}
	return 0
}

func start(dir string) error {
	spec, err := container.ReadSpec(dir)
	if err != nil || spec.Options.Bundle != "" { // each task of a bundle has its own container
		return err
	}
	return sandbox.Start(dir, spec)
}

func monitor(dir, failure string) error {
	spec, err := container.ReadSpec(dir)
	if err != nil {
		return err
	}
	if spec.Probe != nil { // no job's end would kill it
		time.AfterFunc(container.ProbeTimeout, func() { os.Exit(1) })
	}
	return sandbox.Monitor(dir, spec, failure)
}

func enter(dir string, args []string) int {
	spec, err := container.ReadSpec(dir)
	if err != nil {
		return exitCode(err)
	}
	prologs, args := shepherd.CutTaskPrologs(filepath.Join(spec.BinDir, "muster-shepherd"), args)
	if spec.Options.Bundle == "" {
		return sandbox.Enter(dir, spec, prologs, args)
	}
	shepherd.HideWrapperErrorFile()
	env, status := launcher.RunTaskPrologs(prologs, os.Environ())
	if status != 0 {
		return status
	}
	return bundleExitCode(bundle.Run(dir, spec, args, env))
}

// bundleExitCode returns the exit code of a task in a bundle, or prints why it could not run.
func bundleExitCode(code int, err error) int {
	if err != nil {
		return exitCode(err)
	}
	return code
}

func stop(dir string) error {
	spec, err := container.ReadSpec(dir)
	if err != nil {
		return err
	}
	return sandbox.Stop(dir, spec, func(line string) {
		syscall.Write(shepherd.ControlFD, []byte(container.NoticeMark+line+"\n")) // noded may have been restarted
	})
}
