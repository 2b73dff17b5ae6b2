package accounts

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/internal/naming"
)

// defaultResourceServer is Slurm's server name for a resource that gives none.
const defaultResourceServer = "slurmdb"

func checkResourceName(r *accounting.Resource) error {
	if strings.ContainsAny(r.LicenseName(), ":;*") {
		return api.Invalid(fmt.Sprintf(" %q is not a valid name for a resource", r.LicenseName()))
	}
	return indented(naming.Check(naming.Resource, r.LicenseName()))
}

// changeResources implements sacctmgr add, modify and delete resource.
func (tx *transaction) changeResources() error {
	options := tx.req.Where
	if tx.req.Verb == "add" {
		options = tx.req.Set
	}
	names, _ := extractOption(&options, "name", 1)
	names = tx.names(names...)
	clusters, _ := extractOption(&options, "cluster", 2)
	for _, name := range clusters {
		if err := tx.checkCluster(name); err != nil {
			return err
		}
	}
	if tx.req.Verb == "add" {
		return tx.addResources(names, len(clusters) > 0, options)
	}
	servers, _ := extractOption(&options, "server", 2)
	types, _ := extractOption(&options, "servertype", 7)
	switch {
	case len(options) > 0:
		return api.Invalid(fmt.Sprintf(" Unknown condition: %s=%s\n Use keyword 'set' to modify value", options[0].Name, options[0].Value))
	case tx.req.Verb == "delete" && len(names)+len(servers)+len(types)+len(clusters) == 0:
		return api.Invalid(" No conditions given to remove, not executing.")
	}
	selects := func(filter []string, value string) bool {
		return len(filter) == 0 || slices.Contains(filter, strings.ToLower(value))
	}
	selected := slices.DeleteFunc(slices.Clone(tx.registry.Resources), func(r *accounting.Resource) bool {
		return !selects(names, r.Name) || !selects(servers, r.Server) || !selects(types, r.ServerType) || len(clusters) > 0 && r.Allowed == 0
	})
	if tx.req.Verb == "delete" {
		return tx.deleteResources(selected, len(clusters) > 0)
	}
	return tx.modifyResources(selected, len(clusters) > 0)
}

// addResources creates resources, and gives the cluster its part if forCluster is set.
func (tx *transaction) addResources(names []string, forCluster bool, set []api.Pair) error {
	if len(names) == 0 {
		return api.Invalid(" Need name of resource to add.")
	}
	for _, name := range names {
		r := accounting.Resource{Name: name, Server: defaultResourceServer, Description: name}
		hasCount := false
		for _, p := range set {
			hasCount = hasCount || isField(p.Name, "count", 3)
			if err := setResourceField(&r, p); err != nil {
				return err
			}
		}
		if err := checkResourceName(&r); err != nil {
			return err
		}
		allowed := cmp.Or(r.Allowed, accounting.AtMost(0))
		switch old := tx.registry.Resource(r.LicenseName()); {
		case r.Allowed != 0 && !forCluster:
			return api.Invalid(" Can't change \"allowed\" without specifying a cluster.")
		case old == nil && !hasCount:
			return api.Invalid(fmt.Sprintf(" Need to designate a resource count to initially add '%s'.", name))
		case old != nil && (!forCluster || old.Allowed != 0):
			continue
		case old != nil:
			r = *old
		}
		if len(tx.changes) == 0 {
			tx.printf(" Adding Resource(s)\n")
		}
		tx.printf("  %s\n", r.LicenseName())
		if forCluster {
			r.Allowed = allowed
			tx.printf("   Cluster - %s\t%d\n", tx.cluster, allowed-1)
		}
		if err := tx.putResource(&r); err != nil {
			return err
		}
	}
	if len(tx.changes) == 0 {
		tx.printf(" Nothing new added.\n")
	}
	return nil
}

func (tx *transaction) modifyResources(selected []*accounting.Resource, forCluster bool) error {
	if len(tx.req.Set) == 0 {
		return api.Invalid(textNothingToSet)
	}
	for _, p := range tx.req.Set {
		switch {
		case isField(p.Name, "server", 1):
			return api.Invalid(" Can't modify the server of a resource; delete it and add it again")
		case forCluster && (isField(p.Name, "count", 3) || isField(p.Name, "lastconsumed", 8)):
			return api.Invalid(fmt.Sprintf("Can't change %q on a cluster-based resource. Remove cluster selection.", p.Name))
		case !forCluster && isAllowedField(p.Name):
			return api.Invalid("Can't change \"allowed\" without specifying a cluster.")
		}
	}
	if len(selected) == 0 {
		tx.printf("  Nothing modified\n")
		return nil
	}
	tx.printf(" Modified server resource ...\n")
	for _, old := range selected {
		r := *old
		for _, p := range tx.req.Set {
			if err := setResourceField(&r, p); err != nil {
				return err
			}
		}
		tx.printf("  %s\n", r.LicenseName())
		if err := tx.putResource(&r); err != nil {
			return err
		}
	}
	tx.noopOK = true
	return nil
}

// deleteResources deletes resources or, if forCluster is set, only the cluster's part of them.
func (tx *transaction) deleteResources(selected []*accounting.Resource, forCluster bool) error {
	if len(selected) == 0 {
		tx.printf(" Nothing deleted\n")
		return nil
	}
	tx.printf(" Deleting resource(s)...\n")
	for _, old := range selected {
		r := *old
		r.Allowed = 0
		tx.printf("  %s\n", r.LicenseName())
		tx.addChange(accounting.Change{Delete: !forCluster, Resource: &r})
	}
	return nil
}

// putResource stores r with its deficit as of now. An update that changes nothing is not stored,
// because scripts repeat theirs every few seconds.
func (tx *transaction) putResource(r *accounting.Resource) error {
	if allowed, ok := r.Allowed.Get(); r.Total() > r.Count || ok && !r.Absolute && allowed > 100 {
		return api.Invalid(fmt.Sprintf(" Error with request: You can not allocate more than 100%% of a resource: %s", r.LicenseName()))
	}
	if tx.licenseUse != nil {
		r.Deficit = r.DeficitWith(tx.licenseUse(r.LicenseName()))
	}
	if old := tx.registry.Resource(r.LicenseName()); old != nil {
		if r.UpdatedAt = old.UpdatedAt; *r == *old {
			return nil
		}
	}
	r.UpdatedAt = tx.now.Unix()
	tx.addChange(accounting.Change{Resource: r})
	return nil
}

func isAllowedField(name string) bool {
	return isField(name, "allowed", 1) || isField(name, "percentallowed", 1)
}

// setResourceField applies one Name=Value assignment to a resource.
func setResourceField(r *accounting.Resource, p api.Pair) error {
	is := func(name string, minLen int) bool { return isField(p.Name, name, minLen) }
	setCount := func(to *uint32) error {
		n, err := strconv.ParseUint(p.Value, 10, 31)
		if err != nil {
			return badValueError(p, errors.New("want a number"))
		}
		*to = uint32(n)
		return nil
	}
	switch {
	case is("count", 3):
		return setCount(&r.Count)
	case is("lastconsumed", 8):
		return setCount(&r.LastConsumed)
	case isAllowedField(p.Name):
		var n uint32
		if err := setCount(&n); err != nil {
			return err
		}
		r.Allowed = accounting.AtMost(uint64(n))
	case is("description", 1):
		r.Description = p.Value
	case is("server", 1):
		r.Server = p.Value
	case is("servertype", 1):
		r.ServerType = p.Value
	case is("flags", 2):
		clears := p.Value == "" || p.Value == "-1"
		if !clears && !isField(strings.ToLower(p.Value), "absolute", 1) {
			return badValueError(p, errors.New("the only flag is Absolute"))
		}
		r.Absolute = !clears && p.Op != "-"
	case is("type", 1):
		if !isField(strings.ToLower(p.Value), "license", 1) {
			return api.Invalid(fmt.Sprintf(" Unknown resource type: '%s' Valid resources is License.", p.Value))
		}
	default:
		return unknownOptionError(p)
	}
	return nil
}
