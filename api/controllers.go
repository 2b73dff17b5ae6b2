package api

// Verbs of a ControllersRequest.
const (
	VerbAdd      = "add"      // add a non-voting member
	VerbPromote  = "promote"  // make a voter; rejected until it has caught up
	VerbDemote   = "demote"   // make a non-voter
	VerbRemove   = "remove"   // remove from the Raft group
	VerbTransfer = "transfer" // transfer leadership; without a name, to any other voter
)

// ControllersRequest makes one change to the membership or leadership of the controllers.
type ControllersRequest struct {
	Verb    string `wire:"1"`
	Name    string `wire:"2"`
	Address string `wire:"3"` // host:port, for VerbAdd
	Force   bool   `wire:"4"` // proceed even if the remaining voters would lack a quorum
}
