package dispatch

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/job"
	"muster/state"
)

func TestLaunch_ContainerAndCacheSettings(t *testing.T) {
	c, nodes, names := newWideCluster(t, 1)
	cluster := *c.Snapshot().Cluster()
	if toContainers(&cluster) != nil || toCache(cluster.Cache) != nil {
		t.Error("default settings are sent to the nodes")
	}
	cluster.Containers = settings.Containers{ReadOnly: true, Mounts: []job.ContainerMount{{Source: "/a", Target: "/b", Flags: []string{"ro"}}}}
	cluster.Cache = settings.Cache{Dir: "/cache", SizeMB: 10}
	c.mustApply(&state.Configure{Cluster: cluster})
	request := job.Request{Name: "j", Partitions: []string{"debug"}, Batch: job.Batch{Script: job.Hash{1}, WorkDir: "/"}}
	id := c.mustApply(&state.Submit{Jobs: []state.NewJob{{Owner: job.Owner{UID: 1000, User: "user"}, Request: request, Priority: 1}}}).Jobs[0]
	c.allocate(id, names...)

	l := nodes[0].waitLaunch(id)
	want := &pb.Containers{ReadOnly: true, Mounts: []*pb.ContainerMount{{Source: "/a", Target: "/b", Flags: []string{"ro"}}}}
	if !proto.Equal(l.Containers, want) || !proto.Equal(l.Cache, &pb.Cache{Dir: "/cache", SizeMb: 10}) {
		t.Errorf("got containers %v and cache %v", l.Containers, l.Cache)
	}
}
