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

// createdNodeMarker precedes each [[node]] table that scontrol create appends to cluster.toml, so
// that scontrol delete can find it. Because such nodes live in the file, they appear in muster
// conf history, and applying a file without them removes them.
const createdNodeMarker = "# Made by scontrol create, to be deleted by scontrol delete: "

// nodeKeys maps the node parameters of slurm.conf(5) to cluster.toml keys. quoted marks string
// values and listed marks lists of strings.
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

// textCreateNode is the prefix that scontrol prints before the reason why a node was not created.
const textCreateNode = "Error creating node(s): "

// nodeTable returns the [[node]] table that defines the new nodes, and their names.
func nodeTable(fields []api.Pair) (text string, names []string, err error) {
	var b strings.Builder
	for _, p := range fields {
		param := strings.ToUpper(p.Name)
		if param == "NODENAME" {
			if names, err = hostlist.Expand(p.Value); err != nil {
				return "", nil, api.InvalidWithHint(textCreateNode+slurm.TextNodeName, err)
			}
			fmt.Fprintf(&b, "names = %s\n", strconv.Quote(p.Value))
			continue
		}
		if param == "STATE" {
			if state := strings.ToUpper(p.Value); state != "FUTURE" && state != "CLOUD" {
				return "", nil, api.Invalid("Only State=FUTURE, CLOUD, or EXTERNAL allowed for nodes created by scontrol\n" + textCreateNode + "Invalid node state specified")
			}
			continue
		}
		k, ok := nodeKeys[param]
		switch _, err := strconv.ParseUint(p.Value, 10, 32); {
		case !ok:
			return "", nil, &api.Error{Kind: api.ErrInvalid, Text: textCreateNode + "Update of this parameter is not supported: " + p.Name + "=" + p.Value,
				Hint: "supported parameters correspond to the [[node]] keys in docs/reference/cluster-toml.md"}
		case k.listed:
			var words []string
			for _, w := range strings.FieldsFunc(p.Value, func(r rune) bool { return r == ',' }) {
				words = append(words, strconv.Quote(w))
			}
			fmt.Fprintf(&b, "%s = [%s]\n", k.key, strings.Join(words, ", "))
		case err != nil:
			return "", nil, api.Invalid(textCreateNode + service.InvalidValueError(p).Error())
		default:
			fmt.Fprintf(&b, "%s = %s\n", k.key, p.Value)
		}
	}
	if len(names) == 0 {
		return "", nil, api.Invalid(textCreateNode + slurm.TextNodeName)
	}
	return "\n" + createdNodeMarker + hostlist.Compress(names) + "\n[[node]]\n" + b.String(), names, nil
}

// createNode implements scontrol create NodeName=. The node registers once its daemon is running.
func createNode(ctx context.Context, core service.Core, r *service.Request, req *api.UpdateRequest) error {
	table, names, err := nodeTable(req.Pairs)
	if err != nil {
		return err
	}
	snap := core.Snapshot()
	for _, n := range names {
		if snap.NodeByName(n) != nil {
			return &api.Error{Kind: api.ErrState, Text: textCreateNode + "Invalid node name specified", Hint: "node " + n + " already exists"}
		}
	}
	source := strings.TrimRight(snap.Cluster().Source, "\n") + "\n" + table
	return prefixRejection(textCreateNode, config.Apply(ctx, core, r, source, service.DescribeUpdate(req)))
}

// deleteNode implements scontrol delete NodeName= for nodes that scontrol created.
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
		if use := snap.NodeUse(snap.NodeByName(name).ID); use != nil && use.Jobs > 0 {
			return &api.Error{Kind: api.ErrState, Text: failed + "Requested nodes are busy", Hint: "node " + name + " has running jobs; drain it and wait for them to finish"}
		}
	}
	source, left := removeNodeTables(snap.Cluster().Source, names)
	if len(left) > 0 {
		return &api.Error{Kind: api.ErrState, Text: failed + "Invalid node state specified",
			Hint: "node " + left[0] + " was not created by scontrol create, or was created together with other nodes; remove it from cluster.toml and run muster conf apply"}
	}
	return prefixRejection(failed, config.Apply(ctx, core, r, source, service.DescribeUpdate(req)))
}

// removeNodeTables removes from source each table that scontrol created and whose nodes are all in
// names. left lists the names that were not removed.
func removeNodeTables(source string, names []string) (out string, left []string) {
	left = slices.Clone(names)
	var b strings.Builder
	skipping, inTable := false, false
	for line := range strings.Lines(source) {
		if list, ok := strings.CutPrefix(strings.TrimSpace(line), createdNodeMarker); ok {
			created, err := hostlist.Expand(list)
			skipping = err == nil && !slices.ContainsFunc(created, func(n string) bool { return !slices.Contains(left, n) })
			inTable = false
			if skipping {
				left = slices.DeleteFunc(left, func(n string) bool { return slices.Contains(created, n) })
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

// prefixRejection prepends scontrol's prefix to an error that rejects the request. Other errors
// are returned unchanged.
func prefixRejection(prefix string, err error) error {
	var e *api.Error
	if !errors.As(err, &e) {
		return err
	}
	switch e.Kind {
	case api.ErrInvalid, api.ErrDenied, api.ErrState:
		prefixedErr := *e
		prefixedErr.Text = prefix + e.Text
		return &prefixedErr
	}
	return err
}
