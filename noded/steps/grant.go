package steps

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"muster/api"
)

// grantFile returns the name of the empty file, in a step's directory, that shows under which grant its tasks run.
func grantFile(signed *api.StepReply) string { return "grant-" + signed.Fingerprint() }

// verifyGrant checks that a controller has signed the step's grant.
//
// A step can outlive that controller's certificate by weeks. The node therefore also accepts the very grant under which
// it has launched a step, but only to resume that step. It must not simply overlook a revocation, because whoever
// stole the key could then sign a grant for another user's step, and take over its input and output.
func (st *step) verifyGrant() error {
	cfg, signed := &st.runner.cfg, &st.start.StepReply
	err := cfg.Verify(signed.Grant, signed.Signature, signed.Certificate)
	if err == nil {
		return nil
	}
	st.grantErr = fmt.Errorf("verify step grant: %w", err)
	if st.start.Resume == nil {
		return st.grantErr
	}
	// The grant is not trusted yet, so it cannot be asked for the directory of its step.
	if found, _ := fs.Glob(os.DirFS(cfg.SpoolDir), "step*/"+grantFile(signed)); len(found) == 0 {
		return st.grantErr
	}
	return nil
}

// recordGrant notes the step's grant in its directory, where a later noded process finds it too.
func (st *step) recordGrant() {
	if err := os.WriteFile(filepath.Join(st.dir, grantFile(&st.start.StepReply)), nil, 0o600); err != nil {
		st.runner.cfg.Log.Warn("failed to record the grant of a step, which then cannot be resumed once its controller is replaced",
			"job", st.grant.Job, "step", st.grant.Step, "err", err)
	}
}
