package slurm

import "strings"

// RefusedField is a field of scontrol update that Slurm has and that cannot be set here.
type RefusedField struct {
	Name    string
	Instead string // why, or what to do
}

// RefusedFields lists those of an entity.
func RefusedFields(e Entity) []RefusedField {
	const (
		federation = "there is one cluster"
		binding    = "tasks are bound as srun --cpu-bind says"
		cloud      = "nodes are not switched on and off here"
		address    = "a node tells its addresses itself"
	)
	switch e {
	case UpdateJob:
		return []RefusedField{
			{"Clusters", federation}, {"ClusterFeatures", federation}, {"DelayBoot", "nodes that are to boot for a job do so at once"},
			{"MCSLabel", "there are no such labels here; --exclusive=user keeps the jobs of a user apart"},
		}
	case UpdateNode:
		return []RefusedField{
			{"NodeAddr", address}, {"NodeHostname", address}, {"CertToken", "a node gets its certificate with muster join"}, {"CpuBind", binding},
			{"Gres", "a node's devices are those of the cluster file"}, {"InstanceId", cloud}, {"InstanceType", cloud},
			{"ResumeAfter", "give State=RESUME when the node is to take jobs again"}, {"Topology", "the cluster file says in [[switch]] and [[block]] where a node is"},
		}
	case UpdatePartition:
		return []RefusedField{
			{"AllocNodes", "the certificates of hosts say from where jobs are submitted"}, {"CpuBind", binding}, {"ExclusiveTopo", "no job has a part of the network for itself"},
			{"JobDefaults", "jobs get defaults by the site's program (submit.program in the cluster file)"}, {"MaxCPUsPerSocket", "MaxCPUsPerNode limits the CPUs of a node"},
			{"OverTimeLimit", "timers.over_time_limit in the cluster file counts for all partitions"}, {"PowerDownOnIdle", cloud}, {"Topology", "set topology of the partition in the cluster file"},
		}
	case UpdateReservation:
		return []RefusedField{
			{"AllowedPartitions", "PartitionName says of which partition the nodes are"}, {"BurstBuffer", "there are no burst buffers here"},
		}
	}
	return nil
}

// InsteadOfField says why a field of Slurm cannot be set, "" for one that Slurm has not.
func InsteadOfField(e Entity, name string) string {
	for _, f := range RefusedFields(e) {
		if strings.EqualFold(f.Name, name) {
			return f.Instead
		}
	}
	return ""
}

// UpdateFieldNames are the names of the fields of an entity that can be set.
func UpdateFieldNames(e Entity) []string {
	names := make([]string, 0, len(updateFields[e]))
	for _, f := range updateFields[e] {
		names = append(names, f.name)
	}
	return names
}
