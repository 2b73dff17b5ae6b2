package cgroup

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestLoginRules_ChangeAndLeaveOtherRulesAlone(t *testing.T) {
	for _, version := range []string{"v1", "v2"} {
		t.Run(version, func(t *testing.T) {
			if os.Getuid() != 0 {
				t.Skip("needs root for cgroups")
			}
			tree, err := Open("", fmt.Sprint("muster_test_", os.Getpid(), "_logins"), nil)
			if err != nil {
				t.Skipf("needs cgroups: %v", err)
			}
			t.Cleanup(tree.Close)
			slice := map[string]string{"v1": tree.v1["devices"], "v2": tree.v2}[version]
			if slice == "" {
				t.Skip("needs that hierarchy")
			}
			session := filepath.Join(slice, "session")
			if err := os.Mkdir(session, 0o755); err != nil {
				t.Fatal(err)
			}
			defer unix.Rmdir(session)

			var files []string // two GPUs, a device that the site denies, and an unrelated one
			for minor := range uint32(4) {
				files = append(files, filepath.Join(t.TempDir(), "d"))
				if err := unix.Mknod(files[minor], unix.S_IFCHR|0o600, int(unix.Mkdev(120, minor))); err != nil {
					t.Fatal(err)
				}
			}
			site := &Group{dirs: map[string]string{"devices": slice}, v2: slice, unified: version == "v2"}
			if err := site.denyDeviceFiles(files[2:3]); err != nil {
				t.Fatal(err)
			}
			for _, step := range []struct {
				denied, lifted []string
				exempt         ClosedFiles
				want           string
			}{
				{files[:2], nil, nil, "xxx."},
				{files[:2], nil, nil, "xxx."},
				{files[:2], nil, ClosedFiles{files[0]: {1000, 1 << 31}, files[1]: {1000, 0}}, map[string]string{"v1": "xxx.", "v2": "x.x."}[version]},
				{files[1:2], files[:1], nil, ".xx."},
				{nil, files[1:2], nil, "..x."},
			} {
				v1Dirs, v2Dir := []string{session}, ""
				if version == "v1" {
					err = setLoginRulesV1(slice, denyRules(step.denied), denyRules(step.lifted))
				} else {
					v1Dirs, v2Dir = nil, session
					closed := ClosedFiles{}
					for _, file := range step.denied {
						closed[file] = step.exempt[file]
					}
					err = replaceLoginProgram(slice, closed)
				}
				if err != nil {
					t.Fatal(err)
				}
				got := ""
				for _, file := range files {
					m := joinAt(t, v1Dirs, v2Dir, "open "+file)
					got += map[string]string{unix.EPERM.Error(): "x", unix.ENXIO.Error(): "."}[m.readLine()]
					m.wait()
				}
				if got != step.want {
					t.Errorf("with %d GPUs denied: got %s, want %s", len(step.denied), got, step.want)
				}
			}
		})
	}
}
