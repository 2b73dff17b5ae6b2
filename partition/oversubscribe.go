package partition

import (
	"strconv"
	"strings"

	"muster/job"
)

// Values of Partition.OverSubscribe (slurm.conf(5)). YES and FORCE are followed by the maximum
// number of jobs per core, as in FORCE:4.
const (
	ShareNo    = "NO"
	ShareYes   = "YES"       // jobs with --oversubscribe may share cores
	ShareForce = "FORCE"     // all jobs may share cores
	ForNode    = "EXCLUSIVE" // jobs get whole nodes
)

// defaultJobsPerCore applies when YES or FORCE has no count.
const defaultJobsPerCore = 4

// maxJobsPerCore is the largest count that Slurm accepts.
const maxJobsPerCore = 1<<15 - 1

// ParseOverSubscribe returns the canonical form of an OverSubscribe value, such as "YES:4" for
// "yes", and reports whether the value is valid.
func ParseSharing(value string) (string, bool) {
	word, number, counted := strings.Cut(strings.ToUpper(value), ":")
	switch word {
	case ShareNo, ForNode, ForUser:
		return word, !counted
	case ShareYes, ShareForce:
		if !counted {
			return word + ":" + strconv.Itoa(defaultJobsPerCore), true
		}
		n, err := strconv.ParseUint(number, 10, 16)
		if word == ShareYes && n == 1 {
			return ShareNo, true
		}
		return word + ":" + strconv.FormatUint(n, 10), err == nil && n >= 1 && n <= maxJobsPerCore
	}
	return "", false
}

// JobsPerCore returns how many jobs may share a core in the partition (at least 1), and whether
// sharing also applies to jobs without --oversubscribe.
func (p *Partition) Sharers() (n int, forced bool) {
	word, number, _ := strings.Cut(p.OverSubscribe, ":")
	if word != ShareYes && word != ShareForce {
		return 1, false
	}
	n, err := strconv.Atoi(number)
	if err != nil {
		n = defaultJobsPerCore
	}
	return max(1, n), word == ShareForce && n > 1
}

// JobsPerCoreFor returns how many jobs may share each core allocated to the request; 1 means no
// sharing.
func (p *Partition) SharersOf(r *job.Request) int {
	if n, forced := p.Sharers(); forced || r.Place.Sharing == job.Oversubscribe {
		return n
	}
	return 1
}

// AllocatesWholeNodes reports whether the request gets whole nodes, as with --exclusive.
func (p *Partition) WholeNodes(r *job.Request) bool {
	return r.Place.Sharing == job.Exclusive || r.Size.CoreSpec > 0 || r.Size.ThreadSpec > 0 || strings.EqualFold(p.OverSubscribe, ForNode)
}

// IsUserExclusive reports whether the request may share its nodes only with jobs of the same user
// (--exclusive=user; ExclusiveUser in slurm.conf(5)).
func (p *Partition) NodesForUser(r *job.Request) bool {
	if p.WholeNodes(r) || r.Place.Sharing == job.ExclusiveTopo {
		return false
	}
	return r.Place.Sharing == job.ExclusiveUser || strings.EqualFold(p.OverSubscribe, ForUser)
}

// OverSubscribeUser is the OverSubscribe value for Exclusive=USER: a node runs the jobs of only
// one user at a time, but each job gets only the resources that it requests.
const ForUser = "USER"
