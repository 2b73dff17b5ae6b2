package nodecache

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"testing"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/test/framework/handlertest"
)

// recordingCore records the requests for nodes, none of which responds.
type recordingCore struct {
	*handlertest.Core
	mu     sync.Mutex
	filter *api.CacheFilter
	prune  bool
}

func (c *recordingCore) SendCommand(_ context.Context, node string, cmd *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.filter = new(api.CacheFilter)
	c.prune = cmd.GetCache().Prune
	if err := wire.Decode(cmd.GetCache().Filter, c.filter); err != nil {
		return nil, err
	}
	return nil, errors.New(node + " is down")
}

func TestAuthorization(t *testing.T) {
	const root, user, other = 0, 1001, 1002
	for _, test := range []struct {
		name   string
		caller uint32
		method api.AnyMethod
		filter api.CacheFilter
		want   *api.CacheFilter // nil if the request is denied
	}{
		{"user lists all", user, api.MethodCacheList, api.CacheFilter{AllUsers: true, UID: other}, &api.CacheFilter{UID: user}},
		{"user lists other", user, api.MethodCacheList, api.CacheFilter{UID: other}, nil},
		{"user prunes own", user, api.MethodCachePrune, api.CacheFilter{UID: user}, &api.CacheFilter{UID: user}},
		{"user prunes other", user, api.MethodCachePrune, api.CacheFilter{UID: other}, nil},
		{"user prunes all", user, api.MethodCachePrune, api.CacheFilter{AllUsers: true, UID: user}, nil},
		{"root prunes other", root, api.MethodCachePrune, api.CacheFilter{UID: other}, &api.CacheFilter{UID: other}},
		{"root lists all", root, api.MethodCacheList, api.CacheFilter{AllUsers: true}, &api.CacheFilter{AllUsers: true}},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := &recordingCore{Core: handlertest.New(t, Methods())}
			err := c.CallOn(t, c, test.caller, test.method, &api.CacheRequest{Filter: test.filter}, new(api.CacheReply))
			var apiErr *api.Error
			denied := errors.As(err, &apiErr) && apiErr.Kind == api.ErrDenied
			if denied != (test.want == nil) || !reflect.DeepEqual(c.filter, test.want) {
				t.Errorf("nodes got filter %+v (error %v), want %+v", c.filter, err, test.want)
			}
			if !denied && c.prune != (test.method == api.MethodCachePrune) {
				t.Errorf("nodes got prune = %t for %s", c.prune, test.method.Info().Name)
			}
		})
	}
}

func TestPrivateNodes(t *testing.T) {
	c := &recordingCore{Core: handlertest.New(t, Methods())}
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Permissions.PrivateData = []string{"nodes"}
	c.Configure(t, cluster)
	for uid, wantName := range map[uint32]bool{0: true, 1001: false} {
		var reply api.CacheReply
		if err := c.CallOn(t, c, uid, api.MethodCacheList, &api.CacheRequest{Filter: api.CacheFilter{UID: uid}}, &reply); err != nil {
			t.Fatal(err)
		}
		if len(reply.Nodes) == 0 || reply.Nodes[0].Error == "" || (reply.Nodes[0].Node != "") != wantName {
			t.Errorf("user %d got %+v; want failures, with names: %t", uid, reply.Nodes, wantName)
		}
	}
}
