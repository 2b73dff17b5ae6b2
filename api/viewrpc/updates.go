package viewrpc

import (
	"muster/job"
)

// LastChangeQuery names a list.
type LastChangeQuery struct {
	List string `json:"list" enum:"jobs,nodes,partitions,reservations"`
}

// LastChange dates the latest change of a list. If the list changes after a reply, Changed in every later
// reply is at least the Now of that reply.
type LastChange struct {
	Now     job.Time `json:"now"`
	Changed job.Time `json:"changed"`
}
