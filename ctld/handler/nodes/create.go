package nodes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/handler/config"
	"muster/ctld/service"
	"muster/internal/hostlist"
)

// Nodes that scontrol creates are tables at the end of the cluster file, each behind a
// line of its own by which delete finds it again. So they are in muster conf history,
// and a cluster file that is applied without them removes them.
const madeNode = "# Made by scontrol create, to be deleted by scontrol delete: "

// nodeKeys are the keys of the cluster file by what slurm.conf(5) calls them for nodes;
// quoted is for texts, listed for lists of them.
var nodeKeys = map[string]struct {
	key            string
	quoted, listed bool
}{
	"CPUS": {key: "cpus"}, "PROCS": {key: "cpus"}, "BOARDS": {key: "boards"}, "SOCKETS": {key: "sockets"}, "CORESPERSOCKET": {key: "cores"},
	"THREADSPERCORE": {key: "threads"}, "REALMEMORY": {key: "memory"}, "TMPDISK": {key: "tmp_disk"}, "WEIGHT": {key: "weight"},
	"CORESPECCOUNT": {key: "core_spec"}, "MEMSPECLIMIT": {key: "mem_spec"}, "PORT": {key: "port"},
	"GRES": {key: "gres", listed: true}, "FEATURE": {key: "features", listed: true}, "FEATURES": {key: "features", listed: true},
	"NODEADDR": {key: "addresses", quoted: true, listed: true},
}

// textNewNode is what scontrol prints before the reason why a node was not made.
const textNewNode = "Error creating node(s): "

// nodeTable writes the table of the cluster file for new nodes, and their names.
func nodeTable(fields []api.Pair) (text string, names []string, err error) {
	var b strings.Builder
	for _, p := range fields {
		word := strings.ToUpper(p.Name)
		if word == "NODENAME" {
			if names, err = hostlist.Expand(p.Value); err != nil {
				return "", nil, api.InvalidFor(textNewNode+slurm.TextNodeName, err)
			}
			fmt.Fprintf(&b, "names = %s\n", strconv.Quote(p.Value))
			continue
		}
		if word == "STATE" {
			if state := strings.ToUpper(p.Value); state != "FUTURE" && state != "CLOUD" {
				return "", nil, api.Invalid("Only State=FUTURE, CLOUD, or EXTERNAL allowed for nodes created by scontrol\n" + textNewNode + "Invalid node state specified")
			}
			continue
		}
		k, ok := nodeKeys[word]
		switch _, err := strconv.ParseUint(p.Value, 10, 32); {
		case !ok:
			return "", nil, &api.Error{Kind: api.ErrInvalid, Text: textNewNode + "Update of this parameter is not supported: " + p.Name + "=" + p.Value,
				Hint: "a node has the keys of [[node]] in docs/cluster-toml.md"}
		case k.listed:
			var words []string
			for _, w := range strings.FieldsFunc(p.Value, func(r rune) bool { return r == ',' }) {
				words = append(words, strconv.Quote(w))
			}
			fmt.Fprintf(&b, "%s = [%s]\n", k.key, strings.Join(words, ", "))
		case err != nil:
			return "", nil, api.Invalid(textNewNode + service.BadValue(p).Error())
		default:
			fmt.Fprintf(&b, "%s = %s\n", k.key, p.Value)
		}
	}
	if len(names) == 0 {
		return "", nil, api.Invalid(textNewNode + slurm.TextNodeName)
	}
	return "\n" + madeNode + hostlist.Compress(names) + "\n[[node]]\n" + b.String(), names, nil
}

// createNode is scontrol create NodeName=. Its daemon registers when it is there.
func createNode(ctx context.Context, core service.Core, r *service.Request, req *api.UpdateRequest) error {
	table, names, err := nodeTable(req.Pairs)
	if err != nil {
		return err
	}
	snap := core.Snapshot()
	for _, n := range names {
		if snap.NodeNamed(n) != nil {
			return &api.Error{Kind: api.ErrState, Text: textNewNode + "Invalid node name specified", Hint: "there is a node " + n + " already"}
		}
	}
	source := strings.TrimRight(snap.Cluster().Source, "\n") + "\n" + table
	return prefixed(textNewNode, config.Revise(ctx, core, r, source, service.DescribeUpdate(req)))
}

// deleteNode is scontrol delete NodeName=, for nodes that scontrol has made.
func deleteNode(ctx context.Context, core service.Core, r *service.Request, req *api.UpdateRequest) error {
	const failed = "Error deleting node(s): "
	snap := core.Snapshot()
	var names []string
	for _, p := range req.Pairs {
		list, err := service.ExpandNodes(snap, p.Value)
		if err != nil {
			return api.Invalid(failed + slurm.TextNodeName)
		}
		names = append(names, list...)
	}
	for _, name := range names {
		if use := snap.NodeUse(snap.NodeNamed(name).ID); use != nil && use.Jobs > 0 {
			return &api.Error{Kind: api.ErrState, Text: failed + "Requested nodes are busy", Hint: "node " + name + " has jobs"}
		}
	}
	source, left := withoutNodes(snap.Cluster().Source, names)
	if len(left) > 0 {
		return &api.Error{Kind: api.ErrState, Text: failed + "Invalid node state specified",
			Hint: "node " + left[0] + " was not made alone by scontrol create: take it out of the cluster file, and use muster conf apply"}
	}
	return prefixed(failed, config.Revise(ctx, core, r, source, service.DescribeUpdate(req)))
}

// withoutNodes takes the tables out that scontrol made for nothing but some of the
// names; left are the names that were not found.
func withoutNodes(source string, names []string) (out string, left []string) {
	left = slices.Clone(names)
	var b strings.Builder
	skipping, inTable := false, false
	for line := range strings.Lines(source) {
		if list, ok := strings.CutPrefix(strings.TrimSpace(line), madeNode); ok {
			made, err := hostlist.Expand(list)
			skipping = err == nil && !slices.ContainsFunc(made, func(n string) bool { return !slices.Contains(left, n) })
			inTable = false
			if skipping {
				left = slices.DeleteFunc(left, func(n string) bool { return slices.Contains(made, n) })
				continue
			}
		} else if skipping && (strings.HasPrefix(line, "[") || strings.HasPrefix(line, "#")) {
			skipping = !inTable && strings.HasPrefix(line, "[[node]]")
			inTable = true
		}
		if !skipping {
			b.WriteString(line)
		}
	}
	return b.String(), left
}

// prefixed puts scontrol's words before the reason of a refusal.
func prefixed(prefix string, err error) error {
	var e *api.Error
	if !errors.As(err, &e) || e.Kind != api.ErrInvalid && e.Kind != api.ErrDenied && e.Kind != api.ErrState {
		return err
	}
	other := *e
	other.Text = prefix + e.Text
	return &other
}
