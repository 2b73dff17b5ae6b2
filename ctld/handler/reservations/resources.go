package reservations

import (
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/ctld/leader/reservation"
	"muster/gres"
	"muster/partition"
)

// setCores parses CoreCnt=, the total number of cores across all nodes.
func (u *reservationUpdate) setCores(value string) error {
	if strings.Contains(value, ",") {
		return &api.Error{Kind: api.ErrInvalid, Text: "scontrol: error: Using a comma separated array for CoreCnt is no longer valid.", Hint: "CoreCnt is the total number of cores across all nodes"}
	}
	n, err := strconv.ParseUint(value, 10, 31)
	if err != nil || n == 0 {
		return &api.Error{Kind: api.ErrInvalid, Text: "scontrol: error: Invalid core count " + value + u.errorSuffix(), Hint: "CoreCnt is the total number of cores across all nodes"}
	}
	u.demand.Cores = int(n)
	return nil
}

// setTRES parses TRES=, which may request CPUs (reserved as whole cores), nodes, licenses and
// GRES.
func (u *reservationUpdate) setTRES(f api.Pair) error {
	var licenses []string
	for word := range strings.SplitSeq(f.Value, ",") {
		name, count, _ := strings.Cut(word, "=")
		license, licensed := strings.CutPrefix(strings.ToLower(name), "license/")
		var err error
		switch {
		case licensed:
			licenses = append(licenses, license+":"+count)
		case strings.EqualFold(name, "cpu"):
			err = u.setCores(count)
		case strings.EqualFold(name, "node"):
			err = u.setField(api.Pair{Name: "NodeCnt", Value: count})
		default:
			err = u.addGRES(&u.demand.GRES, name, count)
		}
		if err != nil {
			return err
		}
	}
	if len(licenses) > 0 {
		return u.setLicenses(api.Pair{Name: "Licenses", Value: strings.Join(licenses, ",")})
	}
	return nil
}

// setTRESPerNode parses TRESPerNode=, the GRES and CPUs to reserve on each node.
func (u *reservationUpdate) setTRESPerNode(value string) error {
	for word := range strings.SplitSeq(value, ",") {
		name, count, _ := strings.Cut(word, "=")
		if !strings.EqualFold(name, "cpu") {
			if err := u.addGRES(&u.demand.GRESPerNode, name, count); err != nil {
				return err
			}
			continue
		}
		n, err := strconv.ParseUint(count, 10, 16)
		if err != nil || n == 0 {
			return api.Reject(api.ErrInvalid, api.CodeTRES).WithPrefix(u.prefix)
		}
		u.demand.CoresPerNode = int(n)
	}
	if len(u.demand.GRESPerNode) == 0 {
		return api.Reject(api.ErrInvalid, api.CodeTRES).WithPrefix(u.prefix).WithHint("TRESPerNode must include a GRES; to reserve only cores, use CoreCnt")
	}
	return nil
}

// addGRES parses a count of gres/NAME or gres/NAME:TYPE and appends it to a list. Some node must
// have that GRES.
func (u *reservationUpdate) addGRES(to *gres.Spec, name, count string) error {
	kind, ok := strings.CutPrefix(strings.ToLower(name), "gres/")
	n, err := strconv.ParseUint(count, 10, 31)
	if !ok || err != nil || n == 0 {
		return api.Reject(api.ErrInvalid, api.CodeTRES).WithPrefix(u.prefix).
			WithHint("supported TRES are cpu, node, license/NAME, gres/NAME and gres/NAME:TYPE, each with a positive count")
	}
	it := gres.Item{Name: kind, Count: n}
	it.Name, it.Type, _ = strings.Cut(kind, ":")
	for node := range u.snap.Nodes() {
		if slices.ContainsFunc(node.GRES.Kinds(), func(k gres.Kind) bool { return reservation.MatchesGRES(&k, &it) }) {
			*to = append(*to, it)
			return nil
		}
	}
	return api.Reject(api.ErrInvalid, api.CodeTRES).WithPrefix(u.prefix).WithHint("no node has " + name)
}

// selectPartialNodes reserves cores or GRES on nodes, as opposed to whole nodes.
func (u *reservationUpdate) selectPartialNodes(allocate func(*reservation.Demand) bool) error {
	if f, err := partition.ParseConstraint(u.value.Features); err == nil && (len(f.Counts) > 0 || len(f.Any) > 1) {
		return api.Reject(api.ErrInvalid, api.CodeFeature).WithPrefix(u.prefix).
			WithHint("feature counts and brackets apply only to whole-node reservations; list the nodes with Nodes=")
	}
	if !allocate(&u.demand) {
		return api.Reject(api.ErrInvalid, api.CodeNodesBusy).WithPrefix(u.prefix)
	}
	return nil
}

func (u *reservationUpdate) setLicenses(f api.Pair) error {
	l, err := partition.ParseLicenses(f.Value)
	if err != nil || l.Any {
		return api.Reject(api.ErrInvalid, api.CodeLicense).WithPrefix(u.prefix)
	}
	u.value.Licenses = l.List
	return nil
}
