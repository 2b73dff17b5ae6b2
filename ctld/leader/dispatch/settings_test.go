package dispatch

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// nodeSettings returns the settings in the configuration of m.
func nodeSettings(t *testing.T, m *pb.ToNode) *settings.Node {
	t.Helper()
	s := new(settings.Node)
	if err := wire.Decode(m.Config.Settings, s); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestLaunch_CarriesCurrentSettings(t *testing.T) {
	c := newFakeCluster(t)
	n, _ := c.connect(c.startDispatcher(1), "n1", "boot1")
	n.waitLaunch(c.startJob("n1"))
	want := settings.Launch{
		Programs:   settings.JobPrograms{TaskEpilog: "/bin/true", Timeout: 5},
		Access:     settings.Access{NoX11: true},
		Cache:      settings.Cache{Dir: "/cache", SizeMB: 10},
		Containers: settings.Containers{ReadOnly: true, Mounts: []job.ContainerMount{{Source: "/a", Target: "/b", Flags: []string{"ro"}}}},
	}
	cluster := *c.Snapshot().Cluster()
	cluster.Programs.JobPrograms = want.Programs
	cluster.Access = want.Access
	cluster.Cache = want.Cache
	cluster.Containers = want.Containers
	c.mustApply(&state.Configure{Cluster: cluster})

	var got settings.Launch
	if err := wire.Decode(n.waitLaunch(c.startJob("n1")).Settings, &got); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("settings of the launch (-want +got):\n%s", diff)
	}
}

func TestNodeConfig_OmitsControllerSettings(t *testing.T) {
	const secret = "secret"
	c := newFakeCluster(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Source = secret
	cluster.JobSubmit.Source = secret
	cluster.User = secret
	cluster.Programs.PrologSlurmctld = []string{secret}
	cluster.Programs.EpilogSlurmctld = []string{secret}
	c.mustApply(&state.Configure{Cluster: cluster})
	_, m := c.connect(c.startDispatcher(1), "n1", "boot1")
	encoded, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	if m.Config.Serial != 2 || bytes.Contains(encoded, []byte(secret)) {
		t.Errorf("the node received %v, want configuration 2 without the controllers' settings", m)
	}
}
