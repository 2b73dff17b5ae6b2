package query

import (
	"context"

	"muster/api"
	"muster/ctld/service"
)

// getCrontab handles crontab.show, which returns the caller's crontab.
func getCrontab(_ context.Context, core service.Core, r *service.Request, _ *api.Empty) (*api.CrontabReply, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	reply := &api.CrontabReply{}
	if t := snap.Crontab(r.Caller.UID); t != nil && r.Owns(t.UID, snap.CrontabOwner(t)) {
		reply.Text = t.Text
	}
	return reply, nil
}
