// Command floor measures what the kernel alone charges for a job: it creates a job's cgroups, runs an empty script in
// them, reads their usage and removes them. It has no controller, spool directory or journal. It needs root, and the v2
// hierarchy, which may lack controllers.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"muster/noded/host/cgroup"
)

const workers = 4

func main() {
	jobs := flag.Int("jobs", 3000, "number of jobs")
	flag.Parse()
	if err := measure(*jobs); err != nil {
		fmt.Fprintln(os.Stderr, "floor:", err)
		os.Exit(1)
	}
}

func measure(jobs int) error {
	tree, err := cgroup.Open("", fmt.Sprint("muster_floor_", os.Getpid()), nil)
	if err != nil {
		return err
	}
	defer tree.Close()
	begin := time.Now()
	var errs [workers]error
	var group sync.WaitGroup
	for worker := range workers {
		group.Go(func() {
			for id := worker; id < jobs && errs[worker] == nil; id += workers {
				errs[worker] = runJob(tree, uint32(id))
			}
		})
	}
	group.Wait()
	var own syscall.Rusage
	if err := errors.Join(syscall.Getrusage(syscall.RUSAGE_SELF, &own), errors.Join(errs[:]...)); err != nil {
		return err
	}
	each := time.Duration(own.Utime.Nano()+own.Stime.Nano()) / time.Duration(jobs)
	fmt.Printf("%.0f jobs per second, %.2f ms of CPU time each outside the script\n", float64(jobs)/time.Since(begin).Seconds(), each.Seconds()*1000)
	return nil
}

func runJob(tree *cgroup.Tree, id uint32) (err error) {
	job, err := tree.CreateJob(cgroup.JobName(id), cgroup.Limits{MemoryMB: 1000, PIDs: 4096}, true)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, job.Remove()) }()
	v2, err := os.Open(job.V2Dir())
	if err != nil {
		return fmt.Errorf("open the job's v2 cgroup: %w", err)
	}
	defer v2.Close()
	script := exec.Command("/bin/sh", append([]string{"-ec", `for dir; do echo 0 >"$dir/tasks"; done`, "sh"}, job.V1Dirs()...)...)
	script.SysProcAttr = &syscall.SysProcAttr{Setsid: true, UseCgroupFD: true, CgroupFD: int(v2.Fd())}
	if err := script.Run(); err != nil {
		return fmt.Errorf("run the script: %w", err)
	}
	job.FinalStats()
	job.NonStepMemory()
	return nil
}
