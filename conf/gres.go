package conf

import (
	"maps"
	"slices"
	"strings"
	"unicode"

	"muster/gres"
)

func (b *builder) checkGRES() {
	for _, name := range b.file.Cluster.Policy.GRES.NICVariables {
		b.checkVariable("gres.nic_variables", name)
	}
	for kind, list := range b.schema.VisibleDevices {
		b.checkName("gres.visible", "device", kind)
		for name := range strings.SplitSeq(list, ",") {
			b.checkVariable("gres.visible", name)
		}
	}
}

// checkVariable rejects invalid environment variable names, and variables that affect how programs
// are loaded.
func (b *builder) checkVariable(path, name string) {
	valid := name != "" && len(name) <= 64 && hasOnly(name, alphanumerics+"_")
	affectsLoading := strings.HasPrefix(name, "LD_") || name == "PATH"
	if !valid || unicode.IsDigit(rune(name[0])) || affectsLoading {
		b.fail(path, "%s: want the name of an environment variable, such as CUDA_VISIBLE_DEVICES", describe(name))
	}
}

// nicRoles converts the nics key of a [[node]], which maps roles to hostlist expressions.
func (b *builder) nicRoles(path string, byRole map[string]string) []gres.NIC {
	var out []gres.NIC
	for _, roleName := range slices.Sorted(maps.Keys(byRole)) {
		role := gres.ParseNICRole(roleName)
		if role == gres.RoleNone {
			b.fail(path, "nics: unknown role %s; want fabric, storage or control", describe(roleName))
		}
		names := b.expand(path, roleName, byRole[roleName])
		if len(names) == 0 || len(names) > maxDevices {
			b.fail(path, "nics: list 1 to %d NICs for %s, or omit the role", maxDevices, roleName)
			continue
		}
		for _, name := range names {
			if slices.ContainsFunc(out, func(c gres.NIC) bool { return c.Name == name }) {
				b.fail(path, "nics: %s is listed twice; a NIC can have only one role", describe(name))
			}
			out = append(out, gres.NIC{Name: name, Role: role})
		}
	}
	return out
}
