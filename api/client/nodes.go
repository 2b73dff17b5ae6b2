package client

import (
	"context"
	"iter"
	"net/url"

	v1 "muster/api/v1"
)

// Node describes a node with its devices, jobs, health and history.
func (c *Client) Node(ctx context.Context, name string) (*v1.Node, error) {
	return get[v1.Node](ctx, c, "/nodes/"+url.PathEscape(name), nil)
}

// Nodes returns the nodes that match filter, sorted by name. An error ends the sequence.
func (c *Client) Nodes(ctx context.Context, filter v1.NodeFilter) iter.Seq2[*v1.NodeSummary, error] {
	return list[v1.NodeSummary](ctx, c, "/nodes", "", func(cursor string) any { return v1.NodeSearch{NodeFilter: filter, Cursor: cursor} })
}
