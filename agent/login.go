package agent

import (
	"context"

	"muster/api"
	"muster/internal/wire"
)

// adopt handles login.adopt, which finds the job that a login belongs to. Users may look up their
// own jobs; only root, which admits logins, may move a process into a job.
func (c *conn) adopt(ctx context.Context, payload []byte) error {
	var call api.Call
	req := new(api.AdoptRequest)
	if err := wire.Decode(payload, &call); err != nil {
		return c.writeEnd(&api.End{Err: api.Errorf(api.ErrInvalid, "malformed request: %v", err)})
	}
	if err := wire.Decode(call.Body, req); err != nil {
		return c.writeEnd(&api.End{Err: api.Errorf(api.ErrInvalid, "malformed login adoption request: %v", err)})
	}
	if c.caller.UID != 0 && (req.UID != c.caller.UID || req.PID != 0) {
		c.logDenial(call.Method)
		return c.writeEnd(&api.End{Err: api.Errorf(api.ErrDenied, "only root can adopt a login into a job")})
	}
	if c.agent.config.Adopt == nil {
		return c.writeEnd(&api.End{Err: api.Errorf(api.ErrInvalid, "host %s does not run jobs", c.agent.config.Host)})
	}
	id, err := c.agent.config.Adopt(ctx, req)
	if err != nil {
		return c.writeEnd(&api.End{Err: api.Errorf(api.ErrDenied, "%v", err)})
	}
	if err := c.writeMessage(&api.AdoptReply{Job: id, Node: c.agent.config.Host}, false); err != nil {
		return err
	}
	return c.writeEnd(&api.End{})
}
