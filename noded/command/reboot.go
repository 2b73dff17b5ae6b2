package command

import (
	"os"
	"os/exec"
	"strings"
	"syscall"

	"muster/api/pb"
	"muster/internal/siteprogram"
)

// Reboot runs the RebootProgram (slurm.conf(5)) once per request. The program runs in its own
// session so that it survives noded, which it may well stop. The controllers detect whether the
// node comes back.
func (x *Executor) Reboot(r *pb.Reboot) {
	if r == nil || r.RequestedMs <= x.lastRebootMS {
		return
	}
	x.lastRebootMS = r.RequestedMs
	x.Log.Warn("rebooting node", "program", r.Program)
	args := strings.Fields(r.Program)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = "/"
	cmd.Env = []string{siteprogram.PathEnv(), "SLURM_NODE_NAME=" + x.Node}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	// Avoid a pipe, which would break when noded exits.
	cmd.Stdout = os.Stderr
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		x.Log.Error("failed to start reboot program", "program", r.Program, "err", err)
		return
	}
	go func() { // exits with the program or with the daemon
		if err := cmd.Wait(); err != nil {
			x.Log.Error("reboot program failed", "program", r.Program, "err", err)
		}
	}()
}
