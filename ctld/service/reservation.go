package service

import (
	"muster/partition"
	"muster/state"
)

// CanUseReservation reports whether the caller may use the named reservation under any of the
// caller's associations and their QOS.
func CanUseReservation(snap *state.Snapshot, r *Request, name string) bool {
	res := snap.Reservation(name)
	if res == nil {
		return false
	}
	requester := partition.Requester{UID: r.Caller.UID, User: r.Caller.User, Groups: r.Caller.GroupNames, Accounts: snap.Registry()}
	assocs := snap.Registry().UserAssocs(r.Caller.User)
	if len(assocs) == 0 {
		return res.Permits(&requester)
	}
	for _, a := range assocs {
		requester.Account = a.Account
		for _, requester.QOS = range append(snap.Registry().AllowedQOS(a), "") {
			if res.Permits(&requester) {
				return true
			}
		}
	}
	return false
}
