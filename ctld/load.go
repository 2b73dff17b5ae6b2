package ctld

import (
	"context"
	"time"

	"muster/api"
	v1 "muster/api/v1"
	"muster/ctld/gateway"
)

// LoadHistory implements service.Core.
func (c *Controller) LoadHistory(resource string, span time.Duration) v1.LoadHistory {
	return c.loadHistory.Read(resource, span)
}

// recordLoad samples the cluster's load until ctx is canceled. Followers fetch it from the leader, so that
// the history survives a failover.
func (c *Controller) recordLoad(ctx context.Context) {
	client := &gateway.Client{Caller: api.Caller{User: "root"}, Transport: c.callAuthorized}
	c.loadHistory.Record(ctx, func(ctx context.Context) (*v1.ClusterLoad, error) {
		load, err := gateway.View(ctx, client, v1.MethodLoad, &struct{}{})
		if err != nil {
			c.log.Debug("failed to sample the cluster's load", "err", err)
		}
		return load, err
	})
}
