package partition

import (
	"cmp"
	"strconv"
	"strings"

	"muster/job"
)

// Values of Partition.OverSubscribe (slurm.conf(5)). YES and FORCE are followed by the maximum
// number of jobs per core, as in FORCE:4.
const (
	OverSubscribeNo        = "NO"
	OverSubscribeYes       = "YES"       // jobs with --oversubscribe may share cores
	OverSubscribeForce     = "FORCE"     // all jobs may share cores
	OverSubscribeExclusive = "EXCLUSIVE" // jobs get whole nodes
)

// defaultJobsPerCore applies when YES or FORCE has no count.
const defaultJobsPerCore = 4

// maxJobsPerCore is the largest count that Slurm accepts.
const maxJobsPerCore = 1<<15 - 1

// ParseOverSubscribe returns the canonical form of an OverSubscribe value, such as "YES:4" for
// "yes", and reports whether the value is valid.
func ParseOverSubscribe(value string) (string, bool) {
	word, number, counted := strings.Cut(strings.ToUpper(value), ":")
	switch word {
	case OverSubscribeNo, OverSubscribeExclusive:
		return word, !counted
	case OverSubscribeYes, OverSubscribeForce:
		if !counted {
			return word + ":" + strconv.Itoa(defaultJobsPerCore), true
		}
		n, err := strconv.ParseUint(number, 10, 16)
		if word == OverSubscribeYes && n == 1 {
			return OverSubscribeNo, true
		}
		return word + ":" + strconv.FormatUint(n, 10), err == nil && n >= 1 && n <= maxJobsPerCore
	}
	return "", false
}

// JobsPerCore returns how many jobs may share a core in the partition (at least 1), and whether
// sharing also applies to jobs without --oversubscribe.
func (p *Partition) JobsPerCore() (n int, forced bool) {
	word, number, _ := strings.Cut(p.OverSubscribe, ":")
	if word != OverSubscribeYes && word != OverSubscribeForce {
		return 1, false
	}
	n, err := strconv.Atoi(number)
	if err != nil {
		n = defaultJobsPerCore
	}
	return max(1, n), word == OverSubscribeForce && n > 1
}

// JobsPerCoreFor returns how many jobs may share each core allocated to the request; 1 means no
// sharing.
func (p *Partition) JobsPerCoreFor(r *job.Request) int {
	if n, forced := p.JobsPerCore(); forced || r.Placement.Sharing == job.Oversubscribe {
		return n
	}
	return 1
}

// AllocatesWholeNodes reports whether the request gets whole nodes, as with --exclusive.
func (p *Partition) AllocatesWholeNodes(r *job.Request) bool {
	return r.Placement.Sharing == job.Exclusive || strings.EqualFold(p.OverSubscribe, OverSubscribeExclusive)
}

// IsUserExclusive reports whether the request may share its nodes only with jobs of the same user
// (--exclusive=user; ExclusiveUser in slurm.conf(5)).
func (p *Partition) IsUserExclusive(r *job.Request) bool {
	if p.AllocatesWholeNodes(r) || r.Placement.Sharing == job.ExclusiveTopo {
		return false
	}
	return r.Placement.Sharing == job.ExclusiveUser || p.ExclusiveUser
}

// Exclusivity returns the values that Slurm displays as Exclusive (NO, NODE or USER) and OverSubscribe,
// given a partition's OverSubscribe and ExclusiveUser.
func Exclusivity(overSubscribe string, exclusiveUser bool) (exclusive, sharing string) {
	switch {
	case overSubscribe == OverSubscribeExclusive:
		return "NODE", OverSubscribeNo
	case exclusiveUser:
		return "USER", cmp.Or(overSubscribe, OverSubscribeNo)
	}
	return "NO", cmp.Or(overSubscribe, OverSubscribeNo)
}

// SharingFor returns the sharing mode that a request is shown with in the partition.
func (p *Partition) SharingFor(r *job.Request) job.Sharing {
	switch _, isForced := p.JobsPerCore(); {
	case isForced:
		return job.Oversubscribe
	case r.Placement.Sharing == job.ExclusiveTopo:
	case p.AllocatesWholeNodes(r):
		return job.Exclusive
	case p.IsUserExclusive(r):
		return job.ExclusiveUser
	}
	return r.Placement.Sharing
}
