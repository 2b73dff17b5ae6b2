package sshserver

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"muster/noded/container"
)

// jobCgroup matches the part of a line of /proc/PID/cgroup that all steps of a job share; see package noded/host/cgroup.
var jobCgroup = regexp.MustCompile(`(?m)^.*/job_[^/\n]+/`)

// jobProcesses lists the processes of the job in which this process runs.
func jobProcesses() ([]int, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	isMember, err := membershipTest()
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil && isMember(filepath.Join("/proc", entry.Name())) {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// membershipTest returns a function that reports whether a directory in /proc describes a process of this job. A
// process that has exited, or cannot be examined, is not one.
func membershipTest() (func(dir string) bool, error) {
	// A container hides the name of its cgroup, and the files of all processes outside it.
	if program, _ := os.Executable(); filepath.Dir(program) == container.BinDir {
		own, err := os.Readlink("/proc/self/ns/mnt")
		return func(dir string) bool {
			namespace, _ := os.Readlink(filepath.Join(dir, "ns/mnt"))
			return namespace == own
		}, err
	}
	cgroups, err := os.ReadFile("/proc/self/cgroup")
	if own := jobCgroup.Find(cgroups); bytes.Contains(own, []byte("/job_"+os.Getenv("SLURM_JOB_ID"))) {
		return func(dir string) bool {
			cgroups, _ := os.ReadFile(filepath.Join(dir, "cgroup"))
			return bytes.Equal(jobCgroup.Find(cgroups), own)
		}, err
	}
	// Without cgroups, the node also recognizes a job's processes by these variables.
	return func(dir string) bool {
		env, _ := os.ReadFile(filepath.Join(dir, "environ"))
		env = append([]byte{0}, env...)
		shares := func(name string) bool { return bytes.Contains(env, []byte("\x00"+name+"="+os.Getenv(name)+"\x00")) }
		return shares("SLURM_JOB_ID") && shares("MUSTER_SOCKET")
	}, nil
}
