package doctor

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/internal/nss"
)

// Range of the UIDs of ordinary users (login.defs(5)).
const (
	minUID = 1000
	maxUID = 60_000
)

// selectUsers returns the users whose IDs to compare: the caller, the ordinary users in /etc/passwd
// and the owners of home directories, who may come from a directory service.
func selectUsers() []string {
	candidates := []string{os.Getenv("SUDO_USER")}
	if me, err := (nss.System{}).CurrentUser(context.Background()); err == nil {
		candidates = append(candidates, me.Name)
	}
	passwd, _ := os.ReadFile("/etc/passwd")
	for line := range strings.Lines(string(passwd)) {
		fields := strings.Split(line, ":")
		if len(fields) < 3 {
			continue
		}
		if uid, err := strconv.Atoi(fields[2]); err == nil && uid >= minUID && uid <= maxUID {
			candidates = append(candidates, fields[0])
		}
	}
	homes, _ := os.ReadDir("/home")
	for _, home := range homes {
		candidates = append(candidates, home.Name())
	}
	var users []string
	for _, name := range candidates {
		if name != "" && name != "root" && len(users) < api.MaxCheckedUsers && !slices.Contains(users, name) {
			users = append(users, name)
		}
	}
	return users
}

// judgeUsers reports users whose IDs differ from those on this host or, if a user is unknown here, on
// the first host that knows the user. Controllers need not know the users, unless the cluster has rules on groups.
func judgeUsers(r *Report, names []string, local *api.HostReport, hosts []api.HostReport) {
	reports := []*api.HostReport{local}
	for i := range hosts {
		reports = append(reports, &hosts[i])
	}
	reports = slices.DeleteFunc(reports, func(h *api.HostReport) bool { return len(h.Users) != len(names) })
	compared := false
	for i, name := range names {
		first := slices.IndexFunc(reports, func(h *api.HostReport) bool { return h.Users[i].Exists })
		if first < 0 {
			continue
		}
		compared = true
		reference := reports[first]
		want := reference.Users[i]
		for _, host := range reports {
			got := host.Users[i]
			switch {
			case got == want:
			case got.Exists:
				r.add(Error, hostcheck.CheckUsers, host.Name,
					fmt.Sprintf("user %s has UID %d and GID %d here, but %d and %d on %s", name, got.UID, got.GID, want.UID, want.GID, reference.Name),
					"Give each user the same UID and GID on all hosts, with a directory service or usermod and groupmod.")
			case host != local && !host.IsController:
				r.add(Warning, hostcheck.CheckUsers, host.Name, fmt.Sprintf("user %s is unknown here, so the user's jobs cannot run on this node", name),
					fmt.Sprintf("If the user runs jobs, create the user with UID %d and GID %d, or connect the node to the directory service. "+
						"If another user has that UID here, change one of the two: they can enter each other's jobs.", want.UID, want.GID))
			}
		}
	}
	if !compared {
		r.skip("user IDs, because no ordinary user was found; name one with --user")
	}
}
