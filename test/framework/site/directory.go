//go:build full

package site

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"muster/test/framework/hosts"
)

// firstID precedes the UIDs and GIDs in the directory.
const firstID = 20000

// Users returns the users that a new directory has. The first two are in the group "physics", and the
// others in "biology".
func Users() []string { return []string{"bob", "carol", "dave", "erin"} }

// Directory is the site's LDAP server. Its users and groups are in no host's /etc/passwd or /etc/group.
// Hosts see a change to an entry that SSSD has cached only after FlushCaches.
type Directory struct {
	server  *hosts.Host
	clients []*Host
	usedIDs atomic.Int64
}

func (d *Directory) populate() error {
	if err := d.modify("dn: dc=site\nobjectClass: dcObject\nobjectClass: organization\no: site\n"); err != nil {
		return err
	}
	for _, name := range Users() {
		if err := d.AddUser(name); err != nil {
			return err
		}
	}
	if err := d.AddGroups([]string{"physics"}, Users()[:2]...); err != nil {
		return err
	}
	if err := d.AddGroups([]string{"biology"}, Users()[2:]...); err != nil {
		return err
	}
	// An SSSD that has started before the server stays offline for some seconds.
	return runOnAll(d.clients, "until getent group biology; do ((SECONDS < 120)) || exit; sleep 0.2; done")
}

// modify applies LDIF records. Those without a change type are added.
func (d *Directory) modify(ldif string) error {
	_, err := d.server.Run("ldapadd -x -H ldap://127.0.0.1:3890 -D cn=admin,dc=site -w admin <<'END'\n" + ldif + "\nEND")
	return err
}

func (d *Directory) newID() int64 { return firstID + d.usedIDs.Add(1) }

func groupRecord(name string, gid int64, members []string) string {
	record := fmt.Sprintf("dn: cn=%s,dc=site\nobjectClass: posixGroup\ngidNumber: %d\n", name, gid)
	for _, member := range members {
		record += "memberUid: " + member + "\n"
	}
	return record + "\n"
}

// AddUser adds a user with a group of the same name, a home directory in SharedDir, and an SSH key
// that is valid on all hosts with that directory.
func (d *Directory) AddUser(name string) error {
	id := d.newID()
	err := d.modify(groupRecord(name, id, nil) + fmt.Sprintf(`dn: uid=%[1]s,dc=site
objectClass: account
objectClass: posixAccount
cn: %[1]s
uidNumber: %[2]d
gidNumber: %[2]d
homeDirectory: %[3]s/%[1]s
loginShell: /bin/bash`, name, id, SharedDir))
	if err != nil {
		return err
	}
	_, err = d.server.Run(fmt.Sprintf(`set -e
cd %[3]s/%[4]s
mkdir -p %[1]s/.ssh
ssh-keygen -q -t ed25519 -N '' -f %[1]s/.ssh/id_ed25519
cp %[1]s/.ssh/id_ed25519.pub %[1]s/.ssh/authorized_keys
chown -R %[2]d:%[2]d %[1]s`, name, id, serverDir, exportDir))
	return err
}

// DeleteUser deletes a user's entry, and removes the user from some groups.
func (d *Directory) DeleteUser(name string, groups ...string) error {
	for _, group := range groups {
		if err := d.RemoveMember(group, name); err != nil {
			return err
		}
	}
	return d.modify("dn: uid=" + name + ",dc=site\nchangetype: delete")
}

// AddGroups adds groups that all have the same members.
func (d *Directory) AddGroups(names []string, members ...string) error {
	var ldif strings.Builder
	for _, name := range names {
		ldif.WriteString(groupRecord(name, d.newID(), members))
	}
	return d.modify(ldif.String())
}

// AddMember adds a user to a group.
func (d *Directory) AddMember(group, user string) error { return d.changeMember("add", group, user) }

// RemoveMember removes a user from a group.
func (d *Directory) RemoveMember(group, user string) error {
	return d.changeMember("delete", group, user)
}

func (d *Directory) changeMember(change, group, user string) error {
	return d.modify(fmt.Sprintf("dn: cn=%s,dc=site\nchangetype: modify\n%s: memberUid\nmemberUid: %s", group, change, user))
}

// FlushCaches expires SSSD's entries on every host that is on. SSSD still uses expired entries while the
// directory is unreachable.
func (d *Directory) FlushCaches() error {
	on := slices.DeleteFunc(slices.Clone(d.clients), func(h *Host) bool { return h.PID() == 0 })
	return runOnAll(on, "sss_cache --everything")
}

// Stop stops the server, so that connections are refused.
func (d *Directory) Stop() error { return d.systemctl("stop") }

// Start undoes Stop.
func (d *Directory) Start() error { return d.systemctl("start") }

// Pause freezes the server, so that requests time out.
func (d *Directory) Pause() error { return d.systemctl("kill --signal STOP") }

// Resume undoes Pause.
func (d *Directory) Resume() error { return d.systemctl("kill --signal CONT") }

func (d *Directory) systemctl(verb string) error {
	_, err := d.server.Run("systemctl " + verb + " directory")
	return err
}

// SetLatency delays each request to the server. Zero restores its normal speed.
func (d *Directory) SetLatency(latency time.Duration) error {
	_, err := d.server.Run(fmt.Sprintf("echo %f >/run/ldap-latency", latency.Seconds()))
	return err
}
