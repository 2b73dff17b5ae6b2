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
	if err := ns.createMountPoint(private + "/link/spool"); namespaceFault(err) != FaultOutput {
		t.Errorf("got %v for a link, want a failure of the job", err)
	}
	for range 2 {
		if err := ns.createMountPoint(private + "/data/spool"); err != nil {
			t.Error(err)
		}
	}
}
