package service

import (
	"muster/partition"
	"muster/state"
)

// MayUseReservation tells whether the caller may use a reservation, given by its name,
// with any account that is theirs.
func MayUseReservation(snap *state.Snapshot, r *Request, name string) bool {
	res := snap.Reservation(name)
	if res == nil {
		return false
	}
	who := partition.Requester{UID: r.Caller.UID, User: r.Caller.User, Groups: r.Caller.GroupNames, Accounts: snap.Registry()}
	mine := snap.Registry().OfUser(r.Caller.User)
	if len(mine) == 0 {
		return res.MayUse(&who)
	}
	for _, a := range mine {
		who.Account = a.Account
		for _, who.QOS = range append(snap.Registry().Allowed(a), "") {
			if res.MayUse(&who) {
				return true
			}
		}
	}
	return false
}
