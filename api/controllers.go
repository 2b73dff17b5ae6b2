package api

import "muster/internal/wire"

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
	Verb    string
	Name    string
	Address string // host:port, for VerbAdd
	Force   bool   // proceed even if the remaining voters would lack a quorum
}

// Code implements wire.Message.
func (c *ControllersRequest) Code(w *wire.Coder) {
	w.String(1, &c.Verb)
	w.String(2, &c.Name)
	w.String(3, &c.Address)
	w.Bool(4, &c.Force)
}
