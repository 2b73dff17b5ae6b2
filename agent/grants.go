package agent

import (
	"bytes"
	"os"
	"path/filepath"

	"muster/api"
	"muster/api/identity"
	"muster/internal/owneddir"
)

// verifyGrant checks that a step's grant comes from a controller, because the agent runs as root and must connect only
// to nodes that a controller has named. A step can outlive that controller's certificate, so a grant that an earlier
// agent was running is resumed without it.
func (c *conn) verifyGrant(start *api.StepStart) error {
	if len(c.grant) > 0 && bytes.Equal(c.grant, start.Grant) { // it was issued on this connection
		return nil
	}
	if dir := c.agent.config.GrantsDir; dir != "" && start.Resume != nil {
		if owneddir.CheckFile(filepath.Join(dir, start.Fingerprint())) == nil {
			return nil
		}
	}
	return c.agent.config.Identity.Verify(start.Grant, start.Signature, start.Certificate, identity.Controller)
}

// recordGrant notes the grant of a running step in an empty file. The returned function removes the file, unless the
// agent is stopping and the client is to resume the step with the next one.
func (c *conn) recordGrant(r *stepRun) (end func()) {
	dir := c.agent.config.GrantsDir
	if dir == "" {
		return func() {}
	}
	path := filepath.Join(dir, r.grantName)
	err := owneddir.Ensure(dir)
	if err == nil {
		err = os.WriteFile(path, nil, 0o600)
	}
	if err != nil {
		c.agent.config.Log.Warn("agent: failed to record the grant of a step, which then cannot be resumed once its controller is replaced",
			"job", r.grant.Job, "step", r.grant.Step, "err", err)
	}
	return func() {
		if c.agentCtx.Err() == nil {
			os.Remove(path)
		}
	}
}
