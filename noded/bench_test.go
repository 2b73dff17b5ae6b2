package noded

import (
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/job"
	"muster/slurm"
)

// concurrentJobs is how many jobs BenchmarkLaunch keeps on the node, as if that many CPUs were
// busy.
const concurrentJobs = 16

// BenchmarkLaunch runs b.N trivial jobs and reports the CPU time per job of the shepherd and of
// this process, which contains both noded and the fake leader.
func BenchmarkLaunch(b *testing.B) {
	s := newTestNode(b)
	s.launch(1, "true", stdout("/dev/null"))
	s.waitReleased(1)
	var all []*pb.Launch
	for i := range b.N {
		all = append(all, s.newLaunch(uint32(i+2), "true", stdout("/dev/null"), likeSbatch))
	}
	own := selfCPU(b)
	shep := processCPU(b, s.shepherdPID())
	b.ResetTimer()
	for i, l := range all {
		s.waitFor("free job slot", func() bool { return len(s.reports) >= 1+i-concurrentJobs })
		s.send(&pb.ToNode{Desired: &pb.DesiredState{Launch: []*pb.Launch{l}}})
	}
	s.waitFor("final report of every job", func() bool { return len(s.reports) >= b.N+1 })
	b.StopTimer()
	b.ReportMetric(float64(selfCPU(b)-own)/float64(b.N)/1e6, "noded-ms/job")
	b.ReportMetric(float64(processCPU(b, s.shepherdPID())-shep)/float64(b.N)/1e6, "shepherd-ms/job")
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "jobs/s")
}

func selfCPU(b *testing.B) time.Duration {
	var ru syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &ru); err != nil {
		b.Fatal(err)
	}
	return time.Duration(ru.Utime.Nano() + ru.Stime.Nano())
}

// processCPU returns the CPU time of a process, excluding children, at a resolution of 10 ms.
func processCPU(b *testing.B, pid int) time.Duration {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		b.Fatal(err)
	}
	f := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	user, _ := strconv.Atoi(f[11])
	system, _ := strconv.Atoi(f[12])
	return time.Duration(user+system) * 10 * time.Millisecond
}

// likeSbatch makes a job propagate the submitter's resource limits, as sbatch does. It uses the
// limits of this process.
func likeSbatch(l *pb.Launch, r *job.Request) {
	l.Resources.MemoryMb = 100
	for _, name := range []string{"CPU", "FSIZE", "STACK", "CORE", "NPROC", "NOFILE"} {
		var own unix.Rlimit
		number, _ := slurm.LimitNumber(name)
		if err := unix.Prlimit(0, number, nil, &own); err == nil {
			r.Batch.Rlimits = append(r.Batch.Rlimits, job.Rlimit{Name: name, Value: own.Cur})
		}
	}
}
