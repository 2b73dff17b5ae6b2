package cgroup

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/moby/sys/userns"
	"github.com/opencontainers/cgroups"
	_ "github.com/opencontainers/cgroups/devices" // registers the library's device rule support
	devices "github.com/opencontainers/cgroups/devices/config"
	"golang.org/x/sys/unix"
)

// anyAccess is the device permission string for read, write and mknod.
const anyAccess = "rwm"

// denyRule returns the rule that denies all access to one device.
func denyRule(kind devices.Type, major, minor uint32) *devices.Rule {
	return &devices.Rule{Type: kind, Major: int64(major), Minor: int64(minor), Permissions: anyAccess}
}

// denyRules returns a deny rule for each entry of files for which CanDeny holds.
func denyRules(files []string) []*devices.Rule {
	var rules []*devices.Rule
	for _, name := range files {
		if rule := ruleFor(name); rule != nil {
			rules = append(rules, rule)
		}
	}
	return rules
}

// CanDeny reports whether name is a device file, or is missing but has a number that follows from the files beside it.
func CanDeny(name string) bool { return ruleFor(name) != nil }

// ruleFor returns the rule that denies a device file, or nil. The file may appear while a job runs, so /dev/nvidia3 is taken to
// have the minor number 3 if /dev/nvidia0 has 0.
func ruleFor(name string) *devices.Rule {
	rule, err := ruleForExisting(name)
	if err == nil {
		return rule
	}
	prefix := strings.TrimRight(name, "0123456789")
	minor, err := strconv.ParseInt(name[len(prefix):], 10, 32)
	if err != nil {
		return nil
	}
	siblings, _ := filepath.Glob(prefix + "[0-9]*") // a name that is no valid pattern has none
	for _, sibling := range siblings {
		if rule, _ := ruleForExisting(sibling); rule != nil && sibling == fmt.Sprint(prefix, rule.Minor) {
			rule.Minor = minor
			return rule
		}
	}
	return nil
}

// ruleForExisting returns nil, nil for a file that is not a device.
func ruleForExisting(name string) (*devices.Rule, error) {
	var st unix.Stat_t
	err := unix.Stat(name, &st)
	switch major, minor := unix.Major(uint64(st.Rdev)), unix.Minor(uint64(st.Rdev)); st.Mode & unix.S_IFMT {
	case unix.S_IFCHR:
		return denyRule(devices.CharDevice, major, minor), nil
	case unix.S_IFBLK:
		return denyRule(devices.BlockDevice, major, minor), nil
	}
	return nil, err
}

// denyDeviceFiles prevents the group's processes from opening the given device files. The rules of
// parent cgroups also apply.
func (g *Group) denyDeviceFiles(files []string) error {
	if g.unified {
		return setDeviceRulesV2(g.v2, denyRules(files))
	}
	// Write the rules one by one. The library's Set would first allow all devices, which the
	// kernel rejects under a cgroup that allows only some, such as a container's.
	for _, rule := range denyRules(files) {
		if err := cgroups.WriteFile(g.dirs["devices"], "devices.deny", rule.CgroupString()); err != nil {
			return fmt.Errorf("set device rules of cgroup %s: %w", g.name, err)
		}
	}
	return nil
}

// setDeviceRulesV2 replaces the device rules of a v2 cgroup, allowing everything that rules do not
// deny.
func setDeviceRulesV2(dir string, rules []*devices.Rule) error {
	allowAll := &devices.Rule{Type: devices.WildcardDevice, Major: devices.Wildcard, Minor: devices.Wildcard, Permissions: anyAccess, Allow: true}
	if err := setV2(dir, &cgroups.Resources{Devices: append([]*devices.Rule{allowAll}, rules...)}); err != nil {
		return fmt.Errorf("set device rules of cgroup %s: %w", dir, err)
	}
	return nil
}

// DeviceRulesError returns why device access cannot be restricted on this host, or nil if it can.
func (t *Tree) DeviceRulesError() error { return t.deviceRulesErr }

// probeDeviceRules tests whether device access can be restricted.
func (t *Tree) probeDeviceRules() error {
	switch {
	case !t.unified && t.v1["devices"] == "":
		return errors.New("the cgroup v1 devices controller is not mounted")
	case !t.unified:
		return nil
	case userns.RunningInUserNS(): // the library would ignore the kernel's error
		return errors.New("cgroup v2 device rules cannot be set from a user namespace")
	}
	g, err := t.createUnique("probe", Limits{})
	if err != nil {
		return err
	}
	return errors.Join(g.denyDeviceFiles([]string{"/dev/null"}), g.Remove())
}
