package launcher

import (
	"os"
	"testing"

	"muster/noded/shepherd"
)

func TestCreateMountPoint_RefusesLinkOfEarlierAttempt(t *testing.T) {
	private := t.TempDir()
	ns := &shepherd.MountNamespace{Mounts: []shepherd.Mount{{Target: private}}}
	if err := os.Symlink(t.TempDir(), private+"/link"); err != nil {
		t.Fatal(err)
	}
	if err := createMountPoint(ns, private+"/link/spool"); namespaceFault(err) != shepherd.FaultOutput {
		t.Errorf("got %v for a link, want a failure of the job", err)
	}
	for range 2 {
		if err := createMountPoint(ns, private+"/data/spool"); err != nil {
			t.Error(err)
		}
	}
}
