package doctor

import (
	"errors"

	"muster/api"
	"muster/api/viewrpc"
	"muster/cmd/muster/cmdline"
)

// checkRollout reports a rolling update that a failure has stopped, because nobody may be watching it.
func (d *Doctor) checkRollout(r *Report, leader string) {
	rollout, err := cmdline.ReadView(d.Client, viewrpc.MethodRollout, &struct{}{})
	switch e, _ := errors.AsType[*api.Error](err); {
	case e != nil && (e.Kind == api.ErrDenied || e.Kind == api.ErrUnknownCall): // nodes are private, or the controller is of release 0.1.0
	case err != nil:
		r.fail(checkNodes, leader, "the rolling update", err)
	case rollout.State == "stopped":
		r.add(Warning, checkNodes, leader, "a failure has stopped the rolling update", rollout.Summary)
	}
}
