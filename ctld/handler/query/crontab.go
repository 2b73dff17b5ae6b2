package query

import (
	"context"

	"muster/api"
	"muster/ctld/service"
)

// crontab answers with the caller's crontab: crontab.show.
func crontab(_ context.Context, core service.Core, r *service.Request) error {
	snap := core.Snapshot()
	r.Index = snap.Index()
	reply := &api.CrontabReply{}
	if t := snap.Crontab(r.Caller.UID); t != nil {
		reply.Text = t.Text
	}
	return r.Answer(reply)
}
