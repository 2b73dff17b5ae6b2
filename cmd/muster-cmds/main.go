// Command muster-cmds implements all Slurm-compatible commands in one binary. The name of the link
// it is run through (sbatch, squeue, scancel and so on) selects the command. It talks to the
// host's agent with the frame protocol of package api and links neither protobuf nor gRPC, so that
// it starts quickly. For the same reason, the runtime is told not to watch the CPU limit.
//
//go:debug updatemaxprocs=0
package main

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"muster/api"
	"muster/cmd/slurm/accounts"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/control"
	"muster/cmd/slurm/listing"
	"muster/cmd/slurm/steps"
	"muster/cmd/slurm/submit"
	"muster/slurm/opt"
)

// lookupCommand returns the command with the given name, or nil if there is none.
func lookupCommand(name string) func(*cli.Invocation) int {
	switch name {
	case "sbatch":
		return cli.WithJobCompletion(opt.Sbatch, submit.Sbatch)
	case "scancel":
		return control.Scancel
	case "scontrol":
		return control.Scontrol
	case "srun":
		return cli.WithJobCompletion(opt.Srun, steps.Srun)
	case "salloc":
		return cli.WithJobCompletion(opt.Salloc, steps.Salloc)
	case "sattach":
		return steps.Sattach
	case "swait":
		return steps.Swait
	case "sbcast":
		return steps.Sbcast
	case "scrontab":
		return submit.Scrontab
	case "strigger":
		return control.Strigger
	case "sstat":
		return listing.Sstat
	case "seff":
		return listing.Seff
	case "squeue":
		return listing.Squeue
	case "sinfo":
		return listing.Sinfo
	case "sacct":
		return listing.Sacct
	case "sprio":
		return listing.Sprio
	case "sdiag":
		return control.Sdiag
	case "sshare":
		return accounts.Sshare
	case "sacctmgr":
		return accounts.Sacctmgr
	case "sreport":
		return accounts.Sreport
	}
	return nil
}

func main() {
	growStack(0)
	os.Exit(run(filepath.Base(os.Args[0]), os.Args[1:]))
}

// growStack makes the runtime grow this goroutine's stack to 32 kB in one step, while the stack is
// nearly empty. Otherwise it would be doubled and copied four times, each time with more frames on
// it.
//
//go:noinline
func growStack(n int) byte {
	if n == 0 {
		return 0 // only the frame size matters; the array is never touched
	}
	var frame [20 << 10]byte
	return frame[n] + growStack(n-1)
}

// run runs the named command in the real process environment and returns its exit code. If name is
// "muster-cmds", the first argument names the command.
func run(name string, args []string) int {
	if name == "muster-cmds" {
		if len(args) == 0 {
			fmt.Fprintln(os.Stderr, "muster-cmds: run this program through a link named after a command, or as: muster-cmds COMMAND [OPTION...]")
			return 1
		}
		if args[0] == "generate" {
			return runGenerate(args[1:])
		}
		name = args[0]
		args = args[1:]
	}
	command := lookupCommand(name)
	if command == nil {
		fmt.Fprintf(os.Stderr, "muster-cmds: unknown command %s\n", name)
		return 1
	}
	dir, err := workingDir(name)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: error: %v\n", name, err)
		return 1
	}
	in := &cli.Invocation{
		Name: name, Args: args, Stdin: os.Stdin, Stdout: bufio.NewWriterSize(cli.SanitizeIfTerminal(os.Stdout), 64<<10), Stderr: os.Stderr,
		Environ: os.Environ(), Getenv: os.LookupEnv, Dir: dir, UID: cli.HostUID(), Now: time.Now, Connect: api.Connect,
	}
	code := command(in)
	if err := in.Stdout.Flush(); err != nil && code == 0 {
		fmt.Fprintf(os.Stderr, "%s: error: write output: %v\n", name, err)
		code = 1
	}
	return code
}

// workingDir returns the working directory as the kernel reports it, as Slurm does. $PWD is not
// used, because a symbolic link in it may resolve differently when and where the job runs. A
// deleted directory is an error for sbatch and srun, which start jobs in it; other commands get
// "/".
func workingDir(command string) (string, error) {
	dir, err := syscall.Getwd()
	switch {
	case err == nil:
		return dir, nil
	case command == "sbatch" || command == "srun":
		return "", fmt.Errorf("getcwd failed: %w; change to a directory that exists", err)
	}
	return "/", nil
}
