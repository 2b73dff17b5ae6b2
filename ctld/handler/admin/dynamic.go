package admin

import (
	"fmt"
	"slices"
	"strings"

	"muster/api"
	"muster/conf"
	"muster/ctld/service"
	"muster/state"
)

// checkDynamicToken validates the options of a token request that concern dynamic nodes.
func checkDynamicToken(snap *state.Snapshot, req *api.TokenRequest) error {
	switch {
	case !req.Dynamic && req.LimitsFeatures:
		return api.Invalid("--features applies only to a token with --dynamic")
	case !req.LimitsFeatures && len(req.Features) > 0:
		return api.Invalid("the request lists features but does not limit them")
	case !req.Dynamic:
		return nil
	case req.Role != roleCompute:
		return api.Invalid("--dynamic applies only to --role compute")
	case !snap.Cluster().AllowsDynamicNodes():
		return api.Invalid(fmt.Sprintf("the cluster allows no dynamic nodes; set max_node_count in the [limits] table of cluster.toml "+
			"to more than its %d declared nodes, and run muster conf apply", len(snap.Cluster().Nodes)))
	}
	if err := conf.CheckFeatures(req.Features); err != nil {
		return api.Invalid(err.Error())
	}
	return nil
}

// nodeNameMismatch returns why a compute token cannot be used for the named node, or "" if it can.
// The state machine checks whether the name of a dynamic node is free.
func nodeNameMismatch(core service.Core, token *state.JoinToken, name string) string {
	if !token.Dynamic {
		if core.Snapshot().NodeByName(name) == nil {
			return fmt.Sprintf("node %q is not defined in cluster.toml; declare it, or use a token from `muster token create --dynamic`", name)
		}
		return ""
	}
	if err := conf.CheckNodeName(name); err != nil {
		return err.Error()
	}
	isController := slices.ContainsFunc(core.Controllers(), func(c service.Controller) bool { return strings.EqualFold(c.Name, name) })
	if isController && token.Names == "" {
		return fmt.Sprintf("%s is the name of a controller; to run jobs on its host, use a token from `muster token create --dynamic --names %[1]s`", name)
	}
	return ""
}
