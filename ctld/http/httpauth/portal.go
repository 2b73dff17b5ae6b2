package httpauth

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"muster/api"
	"muster/job"
	"muster/state"
)

// verifyPortal returns the user for whom a portal acts. The caller's host names the portal, so that it
// appears in the audit log and as the submit host of jobs.
func (a *Authenticator) verifyPortal(ctx context.Context, creds credentials) (api.Caller, error) {
	hash := hashSecret(creds.token)
	tokens := a.trust().Tokens
	at := slices.IndexFunc(tokens, func(t state.JoinToken) bool { return t.Role == api.PortalRole && bytes.Equal(t.Hash, hash[:]) })
	if at < 0 || a.cfg.Cluster.Now() >= tokens[at].Expires {
		return api.Caller{}, errors.New("the portal token has expired or was revoked")
	}
	token := &tokens[at]
	name := creds.userName
	if name == "" && len(token.Users) == 1 {
		name = token.Users[0]
	}
	containsClient := func(subnet string) bool {
		network, err := netip.ParsePrefix(subnet)
		return err == nil && network.Contains(creds.address)
	}
	switch {
	case len(token.Subnets) > 0 && !slices.ContainsFunc(token.Subnets, containsClient):
		return api.Caller{}, fmt.Errorf("the portal token is not valid for clients at %s", creds.address)
	case name == "":
		return api.Caller{}, errors.New("a portal token needs the name of a user in X-SLURM-USER-NAME")
	case len(token.Users) > 0 && !slices.Contains(token.Users, name):
		return api.Caller{}, fmt.Errorf("portal %s may not act for user %q", token.Portal, name)
	}
	// The user is part of the origin, so that revoking the user lists the jobs submitted here.
	issued := max(token.Created, a.trust().RevokedThrough(job.RoleUser, name)+1)
	origin := token.Origin.With(job.Credential{Role: job.RoleUser, Name: name, Issued: issued})
	caller, err := a.lookUpExternal(ctx, name, origin, token.Users)
	if err != nil {
		return api.Caller{}, err
	}
	caller.Host = api.PortalHostPrefix + token.Portal
	if !token.Privileged {
		caller.Authority = api.AuthorityUser
	}
	return caller, nil
}
