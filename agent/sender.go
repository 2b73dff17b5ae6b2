package agent

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"syscall"

	"muster/api"
	"muster/api/identity"
)

// CgroupPrefix begins the name of the cgroup that holds all jobs of a node.
const CgroupPrefix = "muster_"

// senderOf classifies a client. The jobs of a controller or login host can reach that host's agent as well as their
// node's, and must gain nothing by it.
func (a *Agent) senderOf(peer Credentials) api.Sender {
	role := a.config.Identity.Role
	canReadKey := peer.UID == 0 || int(peer.UID) == os.Geteuid()
	if canReadKey || role != identity.Controller && role != identity.Login {
		return api.SenderCommand
	}
	if err := checkOutsideJobs(peer); err != nil {
		a.config.Log.Debug("agent: treating the caller as a job", "uid", peer.UID, "pid", peer.PID, "err", err)
		return api.SenderJob
	}
	return api.SenderCommand
}

// checkOutsideJobs returns an error unless the process that has connected still runs, and is in no job.
func checkOutsideJobs(peer Credentials) error {
	process, err := os.OpenRoot(fmt.Sprint("/proc/", peer.PID)) // it stays with one process
	if err != nil {
		return err
	}
	defer process.Close()
	return checkProcess(process.FS(), peer.UID)
}

// The position of a process's flags after its name in proc_pid_stat(5), and PF_EXITING.
const (
	flagsField  = 6
	exitingFlag = 0x4
)

// checkProcess implements checkOutsideJobs for a directory of /proc.
func checkProcess(process fs.FS, uid uint32) error {
	cgroups, cgroupsErr := fs.ReadFile(process, "cgroup")
	stat, statErr := fs.ReadFile(process, "stat") // second, because cgroup v1 shows an exiting process in the root
	dir, dirErr := fs.Stat(process, ".")
	if err := errors.Join(cgroupsErr, statErr, dirErr); err != nil {
		return err
	}
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) <= flagsField {
		return fmt.Errorf("malformed stat %q", stat)
	}
	switch flags, err := strconv.ParseUint(string(fields[flagsField]), 10, 64); {
	case err != nil:
		return err
	case flags&exitingFlag != 0, dir.Sys().(*syscall.Stat_t).Uid != uid:
		return errors.New("the process has exited, and left its connection to another")
	case isInJob(cgroups):
		return errors.New("the process is in a job's cgroup")
	}
	return nil
}

// isInJob reports whether the text of /proc/PID/cgroup names a cgroup below that of a node.
func isInJob(cgroups []byte) bool {
	_, below, _ := bytes.Cut(cgroups, []byte("/"+CgroupPrefix))
	return bytes.Contains(below, []byte("/job_"))
}
