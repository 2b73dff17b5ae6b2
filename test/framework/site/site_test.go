//go:build full

package site

import (
	"context"
	"testing"
	"time"
)

// The tests in test/install/site rely on these faults being real.
func TestSite_InjectsFaults(t *testing.T) {
	s := Start(t, Config{Nodes: 1, Environment: map[string]map[string]string{"n1": {"NODED_OPTIONS": "--log debug"}}})
	n1 := s.Host("n1")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	blocks := func(script string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if out, err := n1.Command(ctx, "root", script).CombinedOutput(); ctx.Err() == nil {
			t.Errorf("%s did not block: %v\n%s", script, err, out)
		}
	}

	n1.MustRun(t, "root", "! grep bob /etc/passwd && pgrep -f 'musterd noded .*--log debu[g]'")
	s.Login.MustRun(t, "bob", "id -Gn | grep -w physics && module load hello && srun hello && ssh n1 'loginctl show-session $XDG_SESSION_ID'")

	must(s.Directory.RemoveMember("physics", "bob"))
	must(s.Directory.FlushCaches())
	n1.MustRun(t, "root", "test \"$(id -Gn bob)\" = bob")
	must(s.Directory.SetLatency(2 * time.Second))
	blocks("id carol")
	must(s.Directory.SetLatency(0))
	must(s.Directory.Pause())
	blocks("ldapsearch -x -H ldap://ldap -b dc=site")
	must(s.Directory.Resume())
	n1.MustRun(t, "root", "ldapsearch -x -H ldap://ldap -b dc=site")
	must(s.Directory.Stop())
	n1.MustRun(t, "root", "! id dave")
	must(s.Directory.Start())
	n1.Await(t, "root", "id erin")

	must(n1.StallMount())
	blocks("ls " + SharedDir)
	must(n1.ReleaseMount())
	must(n1.Disconnect())
	blocks("echo >/dev/tcp/c1/6817")
	must(n1.Reconnect())
	n1.Await(t, "root", "echo >/dev/tcp/c1/6817")

	must(n1.FailMount())
	must(n1.Reboot())
	n1.MustRun(t, "root", "! findmnt "+SharedDir)
	must(n1.Mount())
	n1.MustRun(t, "bob", "test -e ~/.ssh")

	// A daemon that starts at boot can confine jobs, and they can mount /proc as containers do.
	s.Login.MustRun(t, "bob", `srun cat /proc/self/cgroup >cgroups && ! grep -E '^0:|:memory:' cgroups | grep -v /job_`)
	s.Login.MustRun(t, "bob", "srun unshare --map-root-user --pid --fork --mount-proc true")
}
