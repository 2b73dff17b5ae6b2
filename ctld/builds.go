package ctld

import (
	"context"
	"slices"
	"sync"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/store/peers"
	"muster/internal/english"
)

// connectedBuilds holds the builds of the agents and gateways that have a stream to this controller. The zero value is
// ready for concurrent use.
type connectedBuilds struct {
	mu      sync.Mutex
	daemons map[*api.DaemonBuild]bool
}

// add lists a daemon until remove is called. build is untrusted, and may be nil.
func (b *connectedBuilds) add(kind, name string, build *pb.Build) (remove func()) {
	const maxReleaseBytes = 64
	d := &api.DaemonBuild{Kind: kind, Name: name, IsResponding: true}
	d.Build.Release = english.Clip(build.GetRelease(), maxReleaseBytes)
	d.Build.Oldest, d.Build.Newest = build.Versions()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.daemons == nil {
		b.daemons = map[*api.DaemonBuild]bool{}
	}
	b.daemons[d] = true
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.daemons, d)
	}
}

// LocalBuilds implements service.Core.
func (c *Controller) LocalBuilds() []api.DaemonBuild {
	list := []api.DaemonBuild{{Kind: api.DaemonController, Name: c.cfg.Name, Build: api.ThisBuild(), IsResponding: true}}
	c.builds.mu.Lock()
	defer c.builds.mu.Unlock()
	for d := range c.builds.daemons {
		list = append(list, *d)
	}
	return list
}

// Builds implements service.Core.
func (c *Controller) Builds(ctx context.Context) []api.DaemonBuild {
	ctx, cancel := context.WithTimeout(ctx, peers.ProbeTimeout) // agents give a write, such as upgrade.finalize, only 5 s
	defer cancel()
	var others []string
	for _, m := range c.members.List() {
		others = append(others, m.Name)
	}
	others = slices.DeleteFunc(others, func(name string) bool { return name == c.cfg.Name })
	replies := nodecmd.FanOut(others, func(name string) ([]api.DaemonBuild, error) {
		var reply api.VersionsReply
		err := c.members.AwaitResponse(ctx, name)
		if err == nil {
			err = callPeer(ctx, c, name, api.MethodLocalVersions, nil, &reply)
		}
		return reply.Daemons, err
	})
	list := c.LocalBuilds()
	for i, reply := range replies {
		if reply.Err != nil {
			reply.Result = []api.DaemonBuild{{Kind: api.DaemonController, Name: others[i]}}
		}
		list = append(list, reply.Result...)
	}
	return list
}
