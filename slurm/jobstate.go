package slurm

import (
	"strings"

	"muster/job"
)

// JobStates is a filter of base states, as a bit mask of 1<<State, and state flags.
type JobStates struct {
	States uint32
	Flags  job.Flag
}

// unusedStates lists the names of Slurm job states that never occur in Muster.
const unusedStates = ",expediting,ex,resv_del_hold,rd,requeue_fed,rf,"

// Add adds the state or flag with the given long or compact name, ignoring case. It reports
// whether Slurm knows the name.
func (s *JobStates) Add(name string) bool {
	for st := job.Pending; st <= job.OutOfMemory; st++ {
		if strings.EqualFold(name, st.String()) || strings.EqualFold(name, job.StateName(st, 0, true)) {
			s.States |= 1 << st
			return true
		}
	}
	for f := job.Completing; f <= job.Signaling<<4; f <<= 1 {
		long := job.StateName(0, f, false)
		if long != "?" && (strings.EqualFold(name, long) || strings.EqualFold(name, job.StateName(0, f, true))) {
			s.Flags |= f
			return true
		}
	}
	return name != "" && strings.Contains(unusedStates, ","+strings.ToLower(name)+",")
}

// JobStateNames is the list of valid states that squeue prints after an invalid one.
const JobStateNames = "pending,running,suspended,completed,cancelled,failed,timeout,node_fail,preempted," +
	"boot_fail,deadline,out_of_memory,completing,configuring,expediting,resizing,resv_del_hold,requeued," +
	"requeue_fed,requeue_hold,revoked,signaling,special_exit,stage_out,stopped"
