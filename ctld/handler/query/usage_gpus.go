package query

import (
	"muster/accounting"
	"muster/accounting/rollup"
	"muster/ctld/service"
	"muster/state"
)

// shownGPUParties is how many parties a report names for each use of GPUs.
const shownGPUParties = 5

// gpuTimes divides the time of all GPUs in u by its use. Parties that private_data hides from the caller count without a name.
func gpuTimes(core service.Core, r *service.Request, snap *state.Snapshot, u *rollup.Report) ([]accounting.GPUTime, error) {
	meter, err := core.GPUMeter()
	if err != nil {
		return nil, err
	}
	if e := meter.Unrecorded(core.Now()); e != nil {
		u.Add(&accounting.Record{Event: e})
	}
	usage, jobs := r.Visibility(snap, "usage"), r.Visibility(snap, "jobs")
	hidesNodes := r.IsPrivate(snap, "nodes") || r.IsPrivate(snap, "events")
	hidesReservations := r.IsPrivate(snap, "reservations")
	times := u.GPUTimes()
	for i := range times {
		switch by := &times[i].By; {
		case by.User != "" && !usage.CanSeeUsage(by.Account, by.User),
			by.Job != 0 && !jobs.CanSeeUsage(by.Account, by.User),
			(by.Node != "" || by.SparePool != "") && hidesNodes,
			by.Reservation != "" && hidesReservations:
			*by = accounting.GPUParty{}
		}
	}
	return accounting.LargestGPUTimes(times, shownGPUParties), nil
}
