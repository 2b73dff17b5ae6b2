//go:build full

package site

import (
	"fmt"
	"testing"
	"time"

	"muster/test/framework/site"
)

// groupUpdateTime is how long Muster may take to notice a change that SSSD knows of.
const groupUpdateTime = 70 * time.Second

// withPartitionFor describes a site with the partition "restricted", which only a group may use.
func withPartitionFor(group string) site.Config {
	return site.Config{Nodes: 1, EditConfig: func(generated string) string {
		return generated + fmt.Sprintf("\n[[partition]]\nname = 'restricted'\nnodes = 'ALL'\nallow_groups = [%q]\n", group)
	}}
}

func removedMemberLosesGroup(t *testing.T, s *site.Site) {
	const secret = site.SharedDir + "/secret"
	const read = "cat " + secret + " 2>/dev/null || echo denied"
	s.Login.MustRun(t, "root", "echo readable | install -m 640 -g physics /dev/stdin "+secret)
	expect(t, s, "srun --quiet --partition restricted sh -c '"+read+"'", "readable")
	held := submit(t, s, "--hold --output held.out", read)
	restricted := submit(t, s, "--hold --partition restricted", "true")
	s.Login.MustRun(t, user, "scrontab - <<'END'\n* * * * * ("+read+") >>cron.out\nEND")

	must(t, s.Directory.RemoveMember("physics", user))
	must(t, s.Directory.FlushCaches())
	time.Sleep(groupUpdateTime) // the limit is what is being tested

	s.Login.MustRun(t, user, "rm -f cron.out && scontrol release "+restricted+" && scontrol release "+held)
	awaitCompleted(t, s, held, 1)
	expect(t, s, "cat held.out", "denied")
	s.Login.Await(t, user, "test -s cron.out")
	expect(t, s, "cat cron.out", "denied")
	expect(t, s, "sacct -nXP -j "+restricted+" -o State", "PENDING")

	must(t, s.Directory.AddMember("physics", user))
	must(t, s.Directory.FlushCaches())
	awaitCompleted(t, s, restricted, 1)
}

func manyGroupsInSlowDirectory(t *testing.T, s *site.Site) {
	var groups []string
	for i := range 200 {
		groups = append(groups, fmt.Sprintf("project%d", i))
	}
	must(t, s.Directory.AddGroups(groups, user))
	must(t, s.Directory.AddMember("biology", user))
	must(t, s.Directory.SetLatency(40*time.Millisecond))
	must(t, s.Directory.FlushCaches())

	id := submit(t, s, "--partition restricted --output out", "id -G | wc -w")
	awaitCompleted(t, s, id, 1)
	expect(t, s, "cat out", "203") // with bob, physics and biology
}
