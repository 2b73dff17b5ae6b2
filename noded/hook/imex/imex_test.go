package imex

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/attempt/journal"
	"muster/noded/hook"
	"muster/test/framework/hooktest"
)

func TestChannel_FileLastsAsLongAsItsLatestAttempt(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to create device files")
	}
	dir := filepath.Join(t.TempDir(), "channels")
	newProvider := func() *Provider {
		return &Provider{Dir: dir, Major: func() uint32 { return 4000 }, Log: slog.New(slog.DiscardHandler)}
	}
	p := newProvider()
	start := func(id, channel uint32) *hook.Attempt {
		l := &pb.Launch{Attempt: &pb.Attempt{Job: id}, Uid: 1000 + id, Resources: &pb.NodeResources{ImexChannel: channel}}
		a := hooktest.Attach(t, p, l).Hooks
		if err := a.Setup(t.Context()); err != nil {
			t.Fatal(err)
		}
		return a
	}
	wantFiles := func(want ...string) {
		t.Helper()
		var got []string
		entries, _ := os.ReadDir(dir) // no directory has no files
		for _, e := range entries {
			got = append(got, e.Name())
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("files (-want +got):\n%s", diff)
		}
	}
	start(1, 0)
	wantFiles()
	abandoned := start(2, 7)
	latest := start(3, 7)
	if err := abandoned.Teardown(t.Context()); err != nil {
		t.Fatal(err)
	}
	var stat unix.Stat_t
	if err := unix.Stat(p.path(7), &stat); err != nil || stat.Uid != 1003 || stat.Mode != unix.S_IFCHR|0o600 || stat.Rdev != unix.Mkdev(4000, 7) {
		t.Errorf("channel 7 is %+v (%v), want device 4000:7 for user 1003 alone", stat, err)
	}

	start(4, 8) // its launch record is lost
	if err := os.WriteFile(p.path(9), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	p = newProvider()
	p.Sweep([]journal.Record{{Launch: latest.Launch}})
	wantFiles("channel7", "channel9")
	if err := hooktest.Attach(t, p, latest.Launch).Hooks.Teardown(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantFiles("channel9")
}
