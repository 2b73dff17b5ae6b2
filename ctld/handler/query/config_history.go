package query

import (
	"cmp"
	"context"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/partition"
)

// listConfigHistory handles config.history, which lists the stored configurations. Only
// administrators may fetch the text of one.
func listConfigHistory(_ context.Context, core service.Core, r *service.Request, q *api.ConfigHistoryRequest) (*api.ConfigHistoryReply, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	reply := api.ConfigHistoryReply{}
	found := q.Serial == 0
	for _, c := range snap.Configurations() {
		reply.Configs = append(reply.Configs, api.ConfigRecord{Serial: c.Serial, At: c.At, By: cmp.Or(c.By.User, c.By.Host),
			Host: c.By.Host, RollbackTo: c.RollbackTo, Forced: c.Forced})
		if c.Serial == q.Serial {
			found = true
			reply.Source = c.Source
		}
	}
	if q.Serial != 0 && !r.IsAdministrator(snap) {
		return nil, service.ErrNotAdministrator()
	}
	if !found {
		return nil, api.Errorf(api.ErrNotFound, "configuration %d is not in the history", q.Serial)
	}
	var stale []string
	for n := range snap.Nodes() {
		if n.Flags&partition.NodeConfigStale != 0 {
			stale = append(stale, n.Name)
		}
	}
	reply.StaleNodes = hostlist.Compress(stale)
	return &reply, nil
}
