package job

// UsableThreads returns how many threads per core the job's tasks may use (--threads-per-core,
// --hint=nomultithread). 0 means all of them.
func (q *Request) UsableThreads() int {
	if q.Placement.Hint == "nomultithread" {
		return 1
	}
	return int(q.Size.ThreadsPerCore)
}

// UsableCPUs returns how many of the allocated CPUs, spread over the given number of cores, the
// job's tasks may use. cores is 0 if unknown. Only usable CPUs count toward --mem-per-cpu (see
// sbatch(1)).
func (q *Request) UsableCPUs(cpus uint32, cores int) uint32 {
	if usable := cores * q.UsableThreads(); usable > 0 {
		return min(cpus, uint32(usable))
	}
	return cpus
}
