package slurm

import "strings"

// UnsupportedField is a field of Slurm's scontrol update that cannot be set in Muster.
type UnsupportedField struct {
	Name string
	Hint string // why not, or what to do instead
}

// UnsupportedFields returns the unsupported scontrol update fields of an entity.
func UnsupportedFields(e Entity) []UnsupportedField {
	const federation = "Muster has no cluster federation"
	switch e {
	case UpdateJob:
		return []UnsupportedField{
			{"Clusters", federation},
			{"ClusterFeatures", federation},
			{"DelayBoot", "nodes that must reboot for a job do so immediately"},
			{"MCSLabel", "Muster has no MCS labels; use --exclusive=user to keep users' jobs apart"},
		}
	case UpdateNode:
		return []UnsupportedField{
			{"CertToken", "a node gets its certificate with muster join"},
			{"ResumeAfter", "set State=RESUME when the node should accept jobs again"},
			{"Topology", "set a node's position with [[switch]] or [[block]] in cluster.toml"},
		}
	case UpdatePartition:
		return []UnsupportedField{
			{"AllocNodes", "set alloc_nodes in cluster.toml instead"},
			{"ExclusiveTopo", "a partition cannot give its jobs exclusive use of a part of the network"},
			{"OverTimeLimit", "timers.over_time_limit in cluster.toml applies to all partitions"},
			{"Topology", "set the partition's topology in cluster.toml"},
		}
	case UpdateReservation:
		return []UnsupportedField{
			{"BurstBuffer", "Muster has no burst buffers"},
		}
	}
	return nil
}

// UnsupportedFieldHint explains why the named Slurm field cannot be set. It returns "" if name is
// not one of UnsupportedFields.
func UnsupportedFieldHint(e Entity, name string) string {
	for _, f := range UnsupportedFields(e) {
		if strings.EqualFold(f.Name, name) {
			return f.Hint
		}
	}
	return ""
}

// UpdateFieldNames returns the names of the fields of an entity that can be set.
func UpdateFieldNames(e Entity) []string {
	var names []string
	for _, f := range updateFieldsOf(e) {
		names = append(names, f.name)
	}
	return names
}
