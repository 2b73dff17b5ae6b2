// Command muster-cmds is all of the Slurm-compatible commands in one program:
// links named sbatch, squeue, scancel and so on choose which one it is. It
// speaks frames to the agent of its host and links neither protobuf nor gRPC,
// so that it starts fast.
package main

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"muster/api"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/accounts"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/control"
	"muster/cmd/slurm/listing"
	"muster/cmd/slurm/steps"
	"muster/cmd/slurm/submit"
)

// lookup finds a command by the name it was called by; nil if there is none.
func lookup(name string) func(*cli.Invocation) int {
	switch name {
	case "sbatch":
		return cli.OfJobs(opt.Sbatch, submit.Sbatch)
	case "scancel":
		return control.Scancel
	case "scontrol":
		return control.Scontrol
	case "srun":
		return cli.OfJobs(opt.Srun, steps.Srun)
	case "salloc":
		return cli.OfJobs(opt.Salloc, steps.Salloc)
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

// growStack has the runtime give this goroutine a stack of 32 kB at once, while there is hardly anything
// on it: it would else be copied to one of twice the size four times, each time deeper in calls.
//
//go:noinline
func growStack(n int) byte {
	if n == 0 {
		return 0 // the space counts, and is never touched
	}
	var room [20 << 10]byte
	return room[n] + growStack(n-1)
}

// run runs one command on the real world and returns its exit code. Called as
// muster-cmds, the first argument is the command.
func run(name string, args []string) int {
	if name == "muster-cmds" {
		if len(args) == 0 {
			fmt.Fprintln(os.Stderr, "muster-cmds: call it by a link named after a command, or as: muster-cmds COMMAND [OPTION...]")
			return 1
		}
		name = args[0]
		args = args[1:]
	}
	command := lookup(name)
	if command == nil {
		fmt.Fprintf(os.Stderr, "muster-cmds: %s is not a command of this program\n", name)
		return 1
	}
	dir, err := workingDir(name)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: error: %v\n", name, err)
		return 1
	}
	in := &cli.Invocation{
		Name: name, Args: args, Stdin: os.Stdin, Stdout: bufio.NewWriterSize(cli.Shown(os.Stdout), 64<<10), Stderr: os.Stderr,
		Environ: os.Environ(), Getenv: os.LookupEnv, Dir: dir, UID: uint32(os.Getuid()), Now: time.Now, Connect: api.Connect,
	}
	code := command(in)
	if err := in.Stdout.Flush(); err != nil && code == 0 {
		fmt.Fprintf(os.Stderr, "%s: error: writing the output: %v\n", name, err)
		code = 1
	}
	return code
}

// workingDir is what the kernel says, as in Slurm: a link in $PWD may lead elsewhere, or nowhere, when
// and where the job runs. A directory that was removed is an error for the commands that start jobs in it.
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
