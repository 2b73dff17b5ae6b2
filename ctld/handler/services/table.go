package services

import (
	"context"

	"muster/api/convert"
	"muster/api/pages"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/state"
)

// table serves the web UI's pages of services.
func table(ctx context.Context, core service.Core, r *service.Request, q *pages.ServiceTableQuery) (*pages.ServiceTable, error) {
	snap := core.Snapshot()
	if q.Name != "" {
		v, err := find(snap, r, q.User, q.Name)
		if err != nil {
			return nil, err
		}
		return &pages.ServiceTable{Services: []pages.ServiceRow{newRow(ctx, core, snap, r, v)}}, nil
	}
	rows := []pages.ServiceRow{}
	for v := range snap.Services() {
		if (q.User == "" || q.User == v.User) && r.CanSeeService(snap, v) {
			rows = append(rows, newRow(ctx, core, snap, r, v))
		}
	}
	return &pages.ServiceTable{Services: rows}, nil
}

func newRow(ctx context.Context, core service.Core, snap *state.Snapshot, r *service.Request, v *state.Service) pages.ServiceRow {
	row := pages.ServiceRow{Service: convert.Service(readmodel.Service(ctx, core, snap, r, v)), CanManage: canManage(snap, r, v)}
	if v.Scale.Max == 0 || !r.Visibility(snap, "jobs").CanSeeJobOf(v.UID, v.User, v.Current.Account) {
		return row
	}
	for _, t := range v.Templates() {
		if t.Status.Failures > 0 && t.Status.FailedJob != 0 {
			row.FailedJobIDs = append(row.FailedJobIDs, uint32(t.Status.FailedJob))
		}
	}
	return row
}
