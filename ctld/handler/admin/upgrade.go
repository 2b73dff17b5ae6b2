package admin

import (
	"context"
	"fmt"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/internal/setof"
	"muster/internal/version"
	"muster/state"
)

// listVersions handles upgrade.status.
func listVersions(ctx context.Context, core service.Core, r *service.Request, _ *api.Empty) (*api.VersionsReply, error) {
	snap := core.Snapshot()
	if !r.IsOperator(snap) {
		return nil, api.Reject(api.ErrDenied, api.CodeDenied)
	}
	reply := &api.VersionsReply{Cluster: snap.Version(), Daemons: core.Builds(ctx)}
	for n := range snap.Nodes() {
		build := api.Build{Release: n.Version, Oldest: n.OldestVersion, Newest: n.NewestVersion}
		_, isUp := core.Live(n.Name)
		isUp = isUp && n.IsResponsive()
		reply.Daemons = append(reply.Daemons, api.DaemonBuild{
			Kind: api.DaemonNode, Name: n.Name, Build: build, IsResponding: isUp,
			HasOldShepherd: n.HasOldShepherd(), IsDraining: n.HasOldShepherd() && n.IsDisabled(),
		})
	}
	return reply, nil
}

// listLocalVersions handles upgrade.status.of.
func listLocalVersions(_ context.Context, core service.Core, _ *service.Request, _ *api.Empty) (*api.VersionsReply, error) {
	return &api.VersionsReply{Cluster: core.Snapshot().Version(), Daemons: core.LocalBuilds()}, nil
}

// finalizeUpgrade handles upgrade.finalize, which raises the cluster version to the newest that all controllers support.
func finalizeUpgrade(ctx context.Context, core service.Core, r *service.Request, _ *api.Empty) (*api.FinalizeReply, error) {
	snap := core.Snapshot()
	if !r.IsAdministrator(snap) {
		return nil, api.Reject(api.ErrDenied, api.CodeDenied)
	}
	versions := api.VersionsReply{Cluster: snap.Version(), Daemons: core.Builds(ctx)}
	target, blockers := versions.Target()
	if len(blockers) > 0 {
		return nil, &api.Error{
			Kind: api.ErrState,
			Text: fmt.Sprintf("the cluster stays at version %d: %s", versions.Cluster, describeBlockers(blockers)),
			Hint: "upgrade and start every controller, or remove a lost one with muster controllers delete",
		}
	}
	reply := &api.FinalizeReply{From: versions.Cluster, To: target}
	if reply.From == reply.To {
		return reply, nil
	}
	part := accounting.AuditPart{Kind: accounting.AuditController}
	part.SetObjects(snap.Cluster().Name, 1)
	part.AddChange("ClusterVersion", fmt.Sprint(reply.From), fmt.Sprint(reply.To))
	if err := r.RecordAudit(ctx, core, "muster upgrade finalize", 1, part); err != nil {
		return nil, err
	}
	result, err := r.Propose(ctx, core, r.NewEnvelope(core, &state.RaiseVersion{To: target}))
	if err != nil {
		return nil, err
	}
	return reply, service.ResultError(result)
}

// drainForUpgrade handles upgrade.drain.
func drainForUpgrade(ctx context.Context, core service.Core, r *service.Request, req *api.UpgradeDrainRequest) (*api.Empty, error) {
	snap := core.Snapshot()
	if !r.IsAdministrator(snap) {
		return nil, api.Denied("only an administrator may drain nodes for an upgrade; run the command as root on a controller")
	}
	names, err := hostlist.Expand(req.Nodes)
	if err != nil {
		return nil, api.Errorf(api.ErrInvalid, "invalid node list %.64q; want names such as n[1-4],n7", req.Nodes)
	}
	for _, name := range names {
		if snap.NodeByName(name) == nil {
			return nil, api.Errorf(api.ErrNotFound, "node %.64q does not exist in this cluster", name)
		}
	}
	named := setof.List(names)
	cmd := &state.UpdateNodes{DrainOlderThan: version.Newest}
	for n := range snap.Nodes() {
		if n.HasOldShepherd() && (req.Nodes == "" || named[n.Name]) {
			cmd.Names = append(cmd.Names, n.Name)
		}
	}
	if cmd.Names == nil {
		return &api.Empty{}, nil
	}
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, cmd, "muster upgrade drain"))
	if err != nil {
		return nil, err
	}
	return &api.Empty{}, service.ResultError(result)
}

func describeBlockers(controllers []api.DaemonBuild) string {
	var list []string
	for _, c := range controllers {
		if c.IsResponding {
			list = append(list, fmt.Sprintf("controller %s runs %s, which supports only version %d", c.Name, c.Build.Release, c.Build.Newest))
		} else {
			list = append(list, fmt.Sprintf("controller %s does not respond", c.Name))
		}
	}
	return strings.Join(list, "; ")
}
