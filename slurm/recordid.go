package slurm

import (
	"hash/fnv"
	"strings"
)

// QOSID returns a stand-in for the ID that Slurm's database would give a QOS. As in every Slurm
// installation, the QOS "normal" has ID 1.
func QOSID(name string) int64 {
	if name == "normal" {
		return 1
	}
	return RecordID("qos", name)
}

// AssociationID returns a stand-in for the database ID of an association. For an account's own
// association, user and partition are empty.
func AssociationID(account, user, partition string) int64 {
	return RecordID("association", account, user, partition)
}

// RecordID returns a stand-in for the ID of a Slurm database record, from 1 to 2^31. It is a hash,
// so the same kind and names always give the same ID.
func RecordID(kind string, names ...string) int64 {
	h := fnv.New32a()
	h.Write([]byte(kind + "/" + strings.Join(names, "/")))
	return int64(h.Sum32()>>1) + 1
}
