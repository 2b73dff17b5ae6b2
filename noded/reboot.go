package noded

import (
	"os"
	"os/exec"
	"syscall"

	"muster/api/pb"
)

// reboot runs the site's program that boots this machine, once for each request
// (slurm.conf(5), RebootProgram). It is in a session of its own and lives on when the
// daemon ends, which it may well bring about. Whether the node comes back, the
// controllers see.
func (n *Node) reboot(r *pb.Reboot) {
	if r == nil || r.AskedMs <= n.rebooted {
		return
	}
	n.rebooted = r.AskedMs
	n.log.Warn("this node is booted anew", "program", r.Program)
	cmd := exec.Command(r.Program)
	cmd.Dir = "/"
	cmd.Env = []string{programPath, "SLURM_NODE_NAME=" + n.cfg.Name}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	// no pipe, which would break with the daemon
	cmd.Stdout = os.Stderr
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		n.log.Error("this node does not boot anew", "program", r.Program, "err", err)
		return
	}
	go func() { // ends with the program, or with the daemon
		if err := cmd.Wait(); err != nil {
			n.log.Error("this node does not boot anew", "program", r.Program, "err", err)
		}
	}()
}
