package cgroup

import (
	"errors"
	"fmt"

	"github.com/moby/sys/userns"
	"github.com/opencontainers/cgroups"
	_ "github.com/opencontainers/cgroups/devices" // without it the library refuses device rules
	devices "github.com/opencontainers/cgroups/devices/config"
	"golang.org/x/sys/unix"
)

// anyAccess is to read, to write and to make a device file.
const anyAccess = "rwm"

// denial is the rule that closes one device.
func denial(kind devices.Type, major, minor uint32) *devices.Rule {
	return &devices.Rule{Type: kind, Major: int64(major), Minor: int64(minor), Permissions: anyAccess}
}

// denials close those files of a list that are device files.
func denials(files []string) []*devices.Rule {
	var rules []*devices.Rule
	for _, name := range files {
		var st unix.Stat_t
		if unix.Stat(name, &st) != nil {
			continue
		}
		switch major, minor := unix.Major(uint64(st.Rdev)), unix.Minor(uint64(st.Rdev)); st.Mode & unix.S_IFMT {
		case unix.S_IFCHR:
			rules = append(rules, denial(devices.CharDevice, major, minor))
		case unix.S_IFBLK:
			rules = append(rules, denial(devices.BlockDevice, major, minor))
		}
	}
	return rules
}

// deny keeps the group's processes from opening device files. The rules of the groups above it
// hold as well.
func (g *Group) deny(files []string) error {
	if g.pure {
		return denyDevices(g.v2, denials(files))
	}
	// Rule by rule: the library's Set would first allow all devices, which the kernel refuses
	// below a group that allows only some, as that of a container.
	for _, rule := range denials(files) {
		if err := cgroups.WriteFile(g.dirs["devices"], "devices.deny", rule.CgroupString()); err != nil {
			return fmt.Errorf("device rules of control group %s: %w", g.name, err)
		}
	}
	return nil
}

// denyDevices is deny for a v2 group, in place of the rules that it had.
func denyDevices(dir string, rules []*devices.Rule) error {
	others := &devices.Rule{Type: devices.WildcardDevice, Major: devices.Wildcard, Minor: devices.Wildcard, Permissions: anyAccess, Allow: true}
	if err := set2(dir, &cgroups.Resources{Devices: append([]*devices.Rule{others}, rules...)}); err != nil {
		return fmt.Errorf("device rules of control group %s: %w", dir, err)
	}
	return nil
}

// DeviceRules tells why devices can't be kept from jobs here; nil if they can.
func (t *Tree) DeviceRules() error { return t.noDevices }

// tryDevices finds that out.
func (t *Tree) tryDevices() error {
	switch {
	case !t.pure && t.v1["devices"] == "":
		return errors.New("cgroup v1 without its devices controller")
	case !t.pure:
		return nil
	case userns.RunningInUserNS(): // the library would pass over the kernel's refusal
		return errors.New("cgroup v2 takes no device rules from a user namespace")
	}
	g, err := t.Create("probe", Limits{})
	if err != nil {
		return err
	}
	return errors.Join(g.deny([]string{"/dev/null"}), g.Remove())
}
