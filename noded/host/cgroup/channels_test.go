package cgroup

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// The files appear after the rules are set, and belong to the user of the processes. They have no driver, so an
// open that the rules allow fails with ENXIO.
func TestChannels_OnlyTheJobsOwnOpens(t *testing.T) {
	tree := openTree(t)
	versions := map[string]func(*testing.T, Channels, []string) *Group{
		"this host's": func(t *testing.T, c Channels, denied []string) *Group {
			step, err := createJob(t, tree, Limits{Channels: c, DeniedDevices: denied}).CreateStepGroup("0", 0, denied)
			if err != nil {
				t.Fatal(err)
			}
			return &step.Group
		},
		"v2": func(t *testing.T, c Channels, denied []string) *Group {
			if tree.v2 == "" {
				t.Skip("needs a cgroup v2 hierarchy")
			}
			g := createGroup(t, tree, "job", Limits{})
			v2Only := &Group{name: g.name, v2: g.v2, unified: true}
			if err := tree.applyDeviceRules(v2Only, Limits{Channels: c, DeniedDevices: denied}); err != nil {
				t.Fatal(err)
			}
			return g
		},
	}
	for version, create := range versions {
		for _, allowed := range []uint32{0, 5} {
			t.Run(version+" "+strconv.Itoa(int(allowed)), func(t *testing.T) {
				mknod := func(major, minor uint32) string {
					name := filepath.Join(t.TempDir(), "device")
					if err := unix.Mknod(name, unix.S_IFCHR|0o666, int(unix.Mkdev(major, minor))); err != nil {
						t.Fatal(err)
					}
					return name
				}
				gpu := mknod(unusedMajor+1, 0)
				g := create(t, Channels{Major: unusedMajor, Minors: 2048, Allowed: allowed}, []string{gpu})
				want := map[string]string{gpu: unix.EPERM.Error(), mknod(unusedMajor+1, 1): unix.ENXIO.Error(), os.DevNull: "opened"}
				for _, minor := range []uint32{0, 4, 6, 2047} {
					want[mknod(unusedMajor, minor)] = unix.EPERM.Error()
				}
				want[mknod(unusedMajor, 5)] = map[uint32]error{0: unix.EPERM, 5: unix.ENXIO}[allowed].Error()
				for file, result := range want {
					m := join(t, g, "open "+file)
					if got := m.readLine(); got != result {
						t.Errorf("%s: %q, want %q", file, got, result)
					}
					m.wait()
				}
			})
		}
	}
}
