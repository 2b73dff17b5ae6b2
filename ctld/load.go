package ctld

import (
	"context"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/api/pages"
	"muster/api/viewrpc"
	"muster/ctld/http/httprpc"
	"muster/ctld/read/loadhistory"
	"muster/ctld/service"
)

// Aggregates implements service.Core.
func (c *Controller) Aggregates() *service.Aggregates { return &c.aggregates }

// LoadHistory implements service.Core.
func (c *Controller) LoadHistory(resource string, span time.Duration) pages.LoadHistory {
	return c.loadHistory.Read(resource, span)
}

// ExportLoadHistory implements service.Core.
func (c *Controller) ExportLoadHistory() []byte { return c.loadHistory.Export() }

// loadHistoryFile is the file in the data directory that holds the load samples.
const loadHistoryFile = "load-history.json"

// recordLoad samples the cluster's load until ctx is canceled. Followers fetch it from the leader, so that
// the history survives a failover.
func (c *Controller) recordLoad(ctx context.Context) {
	client := &httprpc.Client{Caller: api.Caller{User: "root", Authority: api.AuthorityRole}, Transport: c.callForHTTP}
	c.loadHistory.Record(ctx, loadhistory.Sources{
		Measure: func(ctx context.Context) (*pages.ClusterLoad, error) {
			return httprpc.View(ctx, client, viewrpc.MethodLoad, &struct{}{})
		},
		Peers: c.fetchLoadHistories,
		File:  filepath.Join(c.cfg.Data, loadHistoryFile),
	}, c.log)
}

// fetchLoadHistories asks the other controllers at once, so that one that hangs does not use up the time.
func (c *Controller) fetchLoadHistories(ctx context.Context) (exports [][]byte, isComplete bool) {
	names := slices.DeleteFunc(slices.Clone(c.peers.Names()), func(name string) bool { return name == c.cfg.Name })
	exports = make([][]byte, len(names))
	var calls sync.WaitGroup
	for i, name := range names {
		calls.Go(func() {
			var reply api.LoadHistoryReply
			if err := callPeer(ctx, c, name, api.MethodLocalLoadHistory, nil, &reply); err != nil {
				c.log.Debug("failed to fetch the history of the cluster's load", "peer", name, "err", err)
				return
			}
			exports[i] = reply.Samples
		})
	}
	calls.Wait()
	exports = slices.DeleteFunc(exports, func(data []byte) bool { return data == nil })
	return exports, len(exports) == len(names)
}
