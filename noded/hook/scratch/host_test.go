package scratch

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/sys/mountinfo"

	"muster/api/pb"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

func TestWhyShared(t *testing.T) {
	tmp := shepherd.Mount{Target: "/tmp"}
	for _, c := range []struct {
		mount    mountinfo.Info
		keep     string
		isShared bool
	}{
		{mountinfo.Info{Mountpoint: "/tmp", FSType: "ext4"}, "/", false},
		{mountinfo.Info{Mountpoint: "/tmp", FSType: "nfs4"}, "/", true},
		{mountinfo.Info{Mountpoint: "/", FSType: "nfs4"}, "/", false},
		{mountinfo.Info{Mountpoint: "/", FSType: "ext4"}, "/tmp", true},
	} {
		if why := whyShared(tmp, []*mountinfo.Info{&c.mount}, []string{c.keep}); (why != "") != c.isShared {
			t.Errorf("with %s on %s and files in %s, got %q", c.mount.FSType, c.mount.Mountpoint, c.keep, why)
		}
	}
}

func TestPrivateMounts(t *testing.T) {
	root := t.TempDir()
	tmp, target, second, missing := filepath.Join(root, "tmp"), filepath.Join(root, "disk"), filepath.Join(root, "second"), filepath.Join(root, "missing")
	for _, err := range []error{os.Mkdir(target, 0o755), os.Symlink(target, tmp), os.Symlink(tmp, second)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	dirs := []string{tmp, second, missing}
	host := InspectHost(dirs, nil, slog.New(slog.DiscardHandler))
	for _, c := range []struct {
		name                string
		canMount, sharesTmp bool
		settings            *pb.Scratch
		want                []string
	}{
		{"by default, links are resolved", true, false, &pb.Scratch{PrivateByDefault: true}, []string{target}},
		{"a node that cannot mount runs the job", false, false, &pb.Scratch{PrivateByDefault: true}, nil},
		{"a development node", true, true, &pb.Scratch{PrivateByDefault: true}, nil},
		{"a size takes effect there", true, true, &pb.Scratch{PrivateByDefault: true, SizeMb: 1}, []string{target}},
		{"a stated list is never shortened", false, true, &pb.Scratch{}, dirs},
	} {
		p := &Provider{Host: host, SharesTmp: c.sharesTmp, CanMount: func() bool { return c.canMount }}
		c.settings.Private = dirs
		var got []string
		for _, m := range p.privateMounts(c.settings) {
			got = append(got, m.Target)
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
}

func TestTmpDisk_ClustersWithTheSameNodeNameKeepTheirFilesApart(t *testing.T) {
	tmp := t.TempDir()
	if err := os.Chmod(tmp, 0o755); err != nil {
		t.Fatal(err)
	}
	startJob := func(dataDir string) string {
		p := &Provider{Node: "n1", DataDir: dataDir, Host: &Host{}}
		if err := p.Host.openTmpBase(tmp, dataDir); err != nil {
			t.Fatal(err)
		}
		defer p.Host.tmpBase.Close()
		launch := &pb.Launch{Attempt: &pb.Attempt{Job: 1}}
		a := &hook.Attempt{Launch: launch, Dir: filepath.Dir(userDir(p.tempBase(), p.Node, launch))}
		if err := (&directory{provider: p, attempt: a, createsBase: true}).create(); err != nil {
			t.Fatal(err)
		}
		return a.Dir
	}
	file := filepath.Join(startJob("/var/lib/first"), "data")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	startJob("/var/lib/second")
	if _, err := os.Stat(file); err != nil {
		t.Errorf("the other cluster's job has removed the file: %v", err)
	}
	if dir := startJob("/var/lib/first"); dir != filepath.Dir(file) {
		t.Errorf("after a restart, the node uses %s in place of %s", dir, filepath.Dir(file))
	}
}
