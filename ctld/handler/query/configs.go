package query

import (
	"cmp"
	"context"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/partition"
)

// configs lists the configurations that are remembered (config.history). The text of
// one is for those who may change it.
func configs(_ context.Context, core service.Core, r *service.Request) error {
	var q api.ConfigsRequest
	if err := r.Decode(&q); err != nil {
		return err
	}
	snap := core.Snapshot()
	r.Index = snap.Index()
	reply := api.ConfigsReply{Zone: snap.Cluster().TimeZone}
	found := q.Serial == 0
	for _, c := range snap.Configurations() {
		reply.Configs = append(reply.Configs, api.ConfigRecord{Serial: c.Serial, At: c.At, By: cmp.Or(c.By.User, c.By.Host),
			Host: c.By.Host, Undo: c.Undo, Forced: c.Forced})
		if c.Serial == q.Serial {
			found = true
			reply.Source = c.Source
		}
	}
	if q.Serial != 0 && !r.Administers(snap) {
		return &api.Error{Kind: api.ErrDenied, Text: slurm.TextInvalidUser}
	}
	if !found {
		return api.Errorf(api.ErrNotFound, "configuration %d is not remembered", q.Serial)
	}
	var behind []string
	for n := range snap.Nodes() {
		if n.Admin&partition.NodeConfigStale != 0 {
			behind = append(behind, n.Name)
		}
	}
	reply.Behind = hostlist.Compress(behind)
	return r.Answer(&reply)
}
