package job

// ThreadsUsed is how many threads of a core a job's tasks may use (--threads-per-core, --hint=nomultithread); 0: all.
func (r *Request) ThreadsUsed() int {
	if r.Place.Hint == "nomultithread" {
		return 1
	}
	return int(r.Size.ThreadsPerCore)
}

// UsableCPUs is how many of the CPUs that a job holds on so many cores (0: not known) its tasks may use. Only these
// bring memory (sbatch(1), --mem-per-cpu).
func (r *Request) UsableCPUs(cpus uint32, cores int) uint32 {
	if usable := cores * r.ThreadsUsed(); usable > 0 {
		return min(cpus, uint32(usable))
	}
	return cpus
}
