package agent

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/internal/wire"
)

func TestVerifyGrant_RunningStepOutlivesItsSigner(t *testing.T) {
	s := newTestCluster(t)
	signer := s.identity(identity.Controller, "c1")
	host := s.identity(identity.Login, "login")
	agent := &Agent{config: Config{Identity: host, GrantsDir: filepath.Join(t.TempDir(), "grants"), Log: slog.New(slog.DiscardHandler)}}
	sign := func() *api.StepStart {
		start := &api.StepStart{Resume: new(api.StepResume)}
		start.Grant = wire.Encode(nil, &api.Grant{Job: 7})
		var err error
		if start.Signature, start.Certificate, err = signer.Sign(start.Grant); err != nil {
			t.Fatal(err)
		}
		return start
	}
	// run records a step, and ends it as the agent does that stops or that goes on.
	run := func(start *api.StepStart, isStopping bool) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c := &conn{agent: agent, agentCtx: ctx}
		if err := c.verifyGrant(start); err != nil {
			t.Fatal(err)
		}
		defer c.recordGrant(&stepRun{grant: new(api.Grant), grantName: start.Fingerprint()})()
		if isStopping {
			cancel()
		}
	}
	running, ended := sign(), sign()
	run(running, true)
	run(ended, false)
	host.SetRevocationCheck(func(peer identity.Peer, _ int64) bool { return peer.Name == "c1" })

	launch := *running
	launch.Resume = nil
	for what, c := range map[string]struct {
		start      *api.StepStart
		isAccepted bool
	}{
		"resuming a running step":        {running, true},
		"launching it again":             {&launch, false},
		"resuming a step that has ended": {ended, false},
		"resuming under a new signature": {sign(), false},
	} {
		if err := (&conn{agent: agent}).verifyGrant(c.start); (err == nil) != c.isAccepted {
			t.Errorf("%s: got %v", what, err)
		}
	}
}
