package shepherd

import (
	"os"
	"testing"
)

func TestCreateMountPoint_RefusesLinkOfEarlierAttempt(t *testing.T) {
	private := t.TempDir()
	ns := &MountNamespace{Mounts: []Mount{{Target: private}}}
	if err := os.Symlink(t.TempDir(), private+"/link"); err != nil {
		t.Fatal(err)
	}
	if ns.createMountPoint(private+"/link/spool") == nil {
		t.Error("followed the link")
	}
	for range 2 {
		if err := ns.createMountPoint(private + "/data/spool"); err != nil {
			t.Error(err)
		}
	}
}
