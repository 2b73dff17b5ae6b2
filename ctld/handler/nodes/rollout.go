package nodes

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/siteprogram"
	"muster/state"
)

// changeRollout handles rollout.change. A rolling update may name a program that the controllers run, so it is open to
// the same callers as muster conf apply, which names the repair program.
func changeRollout(ctx context.Context, core service.Core, r *service.Request, req *api.RolloutRequest) (*api.Empty, error) {
	snap := core.Snapshot()
	if !r.IsAdministrator(snap) {
		return nil, api.Denied("only an administrator may control a rolling update; run the command as root on a controller")
	}
	cmd := &state.ChangeRollout{}
	line := new(service.CommandLine).Add("muster", "rollout", req.Action)
	switch req.Action {
	case "start":
		var err error
		cmd, err = newRollout(snap, req)
		if err != nil {
			return nil, err
		}
		line.Add("--max-concurrent", strconv.FormatUint(uint64(req.MaxConcurrent), 10))
		if req.Program != "" {
			line.Add("--program", req.Program, "--timeout", fmt.Sprintf("%ds", req.TimeoutSeconds))
		}
		line.Add(req.Nodes) // last, because the audit log cuts a long line
	case "pause":
		cmd.Action = state.PauseRollout
	case "resume":
		cmd.Action = state.ResumeRollout
	case "cancel":
		cmd.Action = state.CancelRollout
	default:
		return nil, api.Errorf(api.ErrInvalid, "unknown action %.32q for a rolling update; use start, pause, resume or cancel", req.Action)
	}
	return &api.Empty{}, proposeAudited(ctx, core, r, cmd, line)
}

// newRollout checks a request to start a rolling update, and returns its command.
func newRollout(snap *state.Snapshot, req *api.RolloutRequest) (*state.ChangeRollout, error) {
	if snap.Cluster().Programs.Reboot == "" {
		return nil, service.NoRebootProgramError()
	}
	names, err := service.ExpandHealthNodes(snap, req.Nodes)
	if err != nil {
		return nil, err
	}
	cmd := &state.ChangeRollout{Action: state.StartRollout, Names: names, MaxConcurrent: req.MaxConcurrent}
	if req.Program == "" {
		return cmd, nil
	}
	if !filepath.IsAbs(req.Program) || len(req.Program) > service.MaxTextLen {
		return nil, api.Errorf(api.ErrInvalid, "invalid program %.200q; give the absolute path that it has on the controllers", req.Program)
	}
	if err := siteprogram.CheckExecutable(req.Program); err != nil {
		return nil, api.Errorf(api.ErrInvalid, "the leader cannot run the program: %v; install it on every controller, and put any arguments in a script", err)
	}
	if req.TimeoutSeconds == 0 {
		return nil, api.Invalid("the program needs a --timeout of at least 1s")
	}
	cmd.Program = req.Program
	cmd.TimeoutSeconds = req.TimeoutSeconds
	return cmd, nil
}
