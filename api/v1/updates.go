package v1

// MethodLastChange is the view RPC that takes a LastChangeQuery and returns a LastChange. It backs the
// update_time parameter of Slurm's API, and must be sent at api.ReadLive.
const MethodLastChange = "view.last_change"

// LastChangeQuery names a list.
type LastChangeQuery struct {
	List string `json:"list" enum:"jobs,nodes,partitions,reservations"`
}

// LastChange dates the latest change of a list. If the list changes after a reply, Changed in every later
// reply is at least the Now of that reply.
type LastChange struct {
	Now     int64 `json:"now"`
	Changed int64 `json:"changed"`
}
