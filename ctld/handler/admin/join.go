package admin

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"muster/api"
	"muster/conf"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Certificate roles, and the default and maximum lifetime of a join token.
const (
	roleCompute    = "compute"
	roleLogin      = "login"
	roleRemote     = "remote"
	roleController = "controller"

	defaultTokenLifetime = time.Hour
	maxTokenLifetime     = 366 * 24 * time.Hour
)

// manageTokens handles tokens.change, which creates, lists and drops join and portal tokens. It requires
// administrator rights, because a login host that joins with a token can act as any user except
// root.
func manageTokens(ctx context.Context, core service.Core, r *service.Request, req *api.TokenRequest) (*api.TokenReply, error) {
	if !r.IsAdministrator(core.Snapshot()) {
		return nil, service.ErrNotAdministrator()
	}
	switch req.Verb {
	case "create":
		return createToken(ctx, core, r, req)
	case "apply":
		return applySecrets(ctx, core, r, req)
	case "list":
		return listTokens(core)
	case "revoke":
		commandLine := new(service.CommandLine).Add("muster", "token", "revoke", strconv.FormatUint(req.ID, 10))
		if err := commitTrust(ctx, core, r, &state.ChangeTrust{Delete: req.ID}, commandLine.String()); err != nil {
			return nil, err
		}
		return &api.TokenReply{}, nil
	}
	return nil, api.Invalid(fmt.Sprintf("unknown token operation %q; use create, list, revoke or apply", req.Verb))
}

// currentTrust returns the credentials that are valid under the current CA.
func currentTrust(core service.Core, snap *state.Snapshot) *state.Trust {
	return snap.Trust().Under(core.Authority().ID())
}

// proposeTrust proposes a trust change, which is audited unless commandLine is empty.
func proposeTrust(ctx context.Context, core service.Core, r *service.Request, c *state.ChangeTrust, commandLine string) (state.Result, error) {
	c.Authority = core.Authority().ID()
	return r.Propose(ctx, core, r.NewAuditedEnvelope(core, c, commandLine))
}

// commitTrust is like proposeTrust, but returns a rejection as an error.
func commitTrust(ctx context.Context, core service.Core, r *service.Request, c *state.ChangeTrust, commandLine string) error {
	result, err := proposeTrust(ctx, core, r, c, commandLine)
	if err != nil {
		return err
	}
	return service.ResultError(result)
}

// newJoinToken validates a request for a join token, and returns the token's text and record.
func newJoinToken(core service.Core, req *api.TokenRequest, expires job.Time) (string, *state.JoinToken, error) {
	names, err := hostlist.Expand(req.Names)
	switch {
	case req.Role != roleCompute && req.Role != roleLogin && req.Role != roleRemote && req.Role != roleController:
		return "", nil, api.Invalid(fmt.Sprintf("role %q: want compute, login, remote, controller or portal", req.Role))
	case err != nil:
		return "", nil, api.Invalid(fmt.Sprintf("names %q: %v", req.Names, err))
	case len(names) == 0 && req.Uses != 1 && !req.Dynamic && req.Role != roleController:
		return "", nil, api.Invalid("a reusable token must list the host names that may use it")
	case req.Portal != "" || len(req.Users) > 0 || req.Privileged:
		return "", nil, api.Invalid("--name, --user and --privileged apply only to --role portal")
	}
	text, id, hash, err := core.Authority().NewJoinToken(req.Role)
	if err != nil {
		return "", nil, api.Errorf(api.ErrInternal, "create join token: %v", err)
	}
	token := &state.JoinToken{ID: id, Hash: hash, Role: req.Role, Names: req.Names, Subnets: req.Subnets, MaxUses: req.Uses, Expires: expires}
	token.Dynamic = req.Dynamic
	token.FeatureLimit = partition.FeatureLimit{IsSet: req.LimitsFeatures, Allowed: req.Features}
	return text, token, nil
}

// createToken creates a join token or a portal token.
func createToken(ctx context.Context, core service.Core, r *service.Request, req *api.TokenRequest) (*api.TokenReply, error) {
	lifetime := time.Duration(req.Lifetime) * time.Second
	if lifetime == 0 {
		lifetime = defaultTokenLifetime
	}
	if lifetime > maxTokenLifetime {
		return nil, api.Invalid(fmt.Sprintf("token lifetime %s exceeds the maximum of %s", lifetime, maxTokenLifetime))
	}
	if req.Role == roleController {
		if err := checkControllerToken(r, req.Uses, lifetime); err != nil {
			return nil, err
		}
	}
	for _, s := range req.Subnets {
		if _, err := netip.ParsePrefix(s); err != nil {
			return nil, api.Invalid(fmt.Sprintf("subnet %q: want CIDR notation, such as 10.1.0.0/16", s))
		}
	}
	if err := checkDynamicToken(core.Snapshot(), req); err != nil {
		return nil, err
	}
	var text string
	var token *state.JoinToken
	var err error
	if req.Role == api.PortalRole {
		text, token, err = newPortalToken(req, core.Now().Add(lifetime))
	} else {
		text, token, err = newJoinToken(core, req, core.Now().Add(lifetime))
	}
	if err != nil {
		return nil, err
	}
	token.Origin = r.NewOrigin(core)
	result, err := proposeTrust(ctx, core, r, &state.ChangeTrust{Create: token}, "muster token create")
	if err != nil {
		return nil, err
	}
	if err := service.ResultError(result); err != nil {
		return nil, err
	}
	if result.Duplicate { // the secret was only in the lost reply
		return nil, api.Errorf(api.ErrUnavailable, "the token was created but the reply containing it was lost; revoke the newest token in `muster token list` and create another")
	}
	return &api.TokenReply{Token: text, Tokens: []api.TokenRecord{tokenRecord(token)}, Controllers: memberAddresses(core)}, nil
}

func listTokens(core service.Core) (*api.TokenReply, error) {
	snap := core.Snapshot()
	reply := &api.TokenReply{}
	for _, t := range currentTrust(core, snap).Tokens {
		if !t.HasExpired(core.Now()) {
			reply.Tokens = append(reply.Tokens, tokenRecord(&t))
		}
	}
	reply.Revocations = revocationRecords(snap.Trust())
	return reply, nil
}

func tokenRecord(t *state.JoinToken) api.TokenRecord {
	return api.TokenRecord{ID: t.ID, Role: t.Role, Names: t.Names, Subnets: t.Subnets,
		Uses: t.MaxUses, Used: t.Used, Created: t.Created, Expires: t.Expires, By: t.CreatedBy, Origin: t.Origin,
		Portal: t.Portal, Users: t.Users, Privileged: t.Privileged,
		Dynamic: t.Dynamic, LimitsFeatures: t.FeatureLimit.IsSet, Features: t.FeatureLimit.Allowed}
}

// joinRetryWindow is how long a host can repeat a join whose response it did not receive.
const joinRetryWindow = 15 * time.Minute

// join handles identity.join, which issues a certificate to a host that presents a valid join
// token. Only controllers may call it, because they observe the host's address.
//
// Every try of one request gets a certificate with the issue time that the first try recorded, so a
// retry neither needs another use of the token nor escapes a revocation.
func join(ctx context.Context, core service.Core, r *service.Request, req *api.JoinRequest) (*api.JoinReply, error) {
	sent := *req
	sent.From = "" // a retry may come from another of the host's addresses
	content := wire.Encode(nil, &sent)
	r.MatchRetriesOn(content)
	use := &state.TokenUse{ID: req.ID, Hash: core.Authority().TokenHash(req.Secret), Name: req.Name, Request: sha256.Sum256(content), Renew: req.Renew, Address: req.From}
	snap := core.Snapshot()
	if cluster := snap.Cluster(); cluster == nil || cluster.Name == "" { // its secrets may be missing too
		return nil, api.Errorf(api.ErrState, "the cluster is being created")
	}
	if findJoin(core, snap, use.Request) == nil {
		token := currentTrust(core, snap).Token(req.ID)
		if token == nil {
			if n := snap.NodeWithToken(req.Name, use.Hash); n != nil {
				return joinCloudNode(ctx, core, r, req, n.Name, use.Hash)
			}
		}
		if err := useToken(ctx, core, r, req, token, use); err != nil {
			return nil, err
		}
		var err error
		if snap, err = core.WaitIndex(ctx, r.Index); err != nil {
			return nil, err
		}
	}
	host := findJoin(core, snap, use.Request)
	if host == nil {
		return nil, api.Denied("the certificate for this request has been revoked or replaced")
	}
	reply, err := certify(core, req, host.Certificate)
	if err != nil {
		return nil, err
	}
	addHostSettings(reply, req.Name, snap.Cluster().Source, core.Controllers())
	return reply, nil
}

// findJoin returns the host that recently joined with the given request and is not revoked, or nil.
func findJoin(core service.Core, snap *state.Snapshot, request state.SecretHash) *state.JoinedHost {
	trust := currentTrust(core, snap)
	at := slices.IndexFunc(trust.Hosts, func(h state.JoinedHost) bool { return h.Request == request })
	if at < 0 {
		return nil
	}
	cert := trust.Hosts[at].Certificate
	if core.Now() > cert.Issued.Add(joinRetryWindow) || trust.IsRevoked(cert.Role, cert.Name, cert.Issued) {
		return nil
	}
	return &trust.Hosts[at]
}

// useToken checks that the host may use token, which is nil if it is unknown, and commits the use.
func useToken(ctx context.Context, core service.Core, r *service.Request, req *api.JoinRequest, token *state.JoinToken, use *state.TokenUse) error {
	reason := token.RejectReason(use.Hash, core.Now())
	if reason == "" && token.Role == api.PortalRole {
		reason = "a portal token cannot be used to join"
	}
	if reason == "" {
		reason = hostMismatch(token, req)
	}
	if reason == "" && token.IsSecret() {
		if err := checkSecretHost(ctx, core, token.Role, req.Name); err != nil {
			return err
		}
	}
	if reason == "" && token.Role == roleCompute {
		reason = nodeNameMismatch(core, token, req.Name)
	}
	if reason != "" {
		return api.Denied(reason)
	}
	use.RevokeThrough = max(core.Now(), core.Authority().WallClock(), core.Snapshot().Trust().RefusedThrough(token.Role, req.Name))
	// A request that cannot be certified must not use up the token or revoke the host's current key.
	if _, err := certify(core, req, job.Credential{Role: token.Role, Name: req.Name, Issued: use.RevokeThrough}); err != nil {
		return err
	}
	commandLine := new(service.CommandLine).Add("join", req.Name, "from", req.From, "as", token.Role)
	result, err := proposeTrust(ctx, core, r, &state.ChangeTrust{Use: use}, commandLine.String())
	switch {
	case err != nil:
		return err
	case result.Code == state.InUse: // the node may have rebooted a moment ago
		return &api.Error{Kind: api.ErrState, Text: result.Text}
	case result.Code != state.OK:
		return api.Denied(result.Text) // for example, another host used the token first
	}
	return nil
}

// certify returns a response with the host's certificate and, for a controller, the CA key.
func certify(core service.Core, req *api.JoinRequest, subject job.Credential) (*api.JoinReply, error) {
	var grant controllerGrant
	if subject.Role == roleController {
		var err error
		if grant, err = newControllerGrant(core, req); err != nil {
			return nil, err
		}
	}
	cert, err := core.Authority().IssueCertificate(req.Certificate, subject, grant.hosts...)
	if err != nil {
		return nil, api.Invalid(err.Error())
	}
	return &api.JoinReply{Certificate: cert, AuthorityKey: grant.authorityKey, Role: subject.Role}, nil
}

// addHostSettings adds to reply the cluster.toml settings that the joining daemon needs on its
// command line.
func addHostSettings(reply *api.JoinReply, name, source string, members []service.Controller) {
	file, err := conf.ParseDaemons("cluster.toml", []byte(source))
	if err != nil { // the certificate is still usable without these settings
		file = new(conf.File)
	}
	if n, ok := file.Node(name); ok && reply.Role == roleCompute {
		reply.Bind = n.Bind
		reply.Port = n.Port
		reply.DataDir = n.DataDir
	}
	for _, m := range members {
		d, _ := file.Controller(m.Name)
		all := d.Endpoints()
		if !slices.Contains(all, m.Address) {
			all = []string{m.Address}
		}
		reply.Controllers = append(reply.Controllers, all...)
	}
}

// hostMismatch returns why the token's name or subnet restrictions exclude the host, or "" if they
// do not.
func hostMismatch(token *state.JoinToken, req *api.JoinRequest) string {
	if names, err := hostlist.Expand(token.Names); err != nil || len(names) > 0 && !slices.Contains(names, req.Name) {
		return fmt.Sprintf("the token is not for %q; it is restricted to %s", req.Name, token.Names)
	}
	if len(token.Subnets) == 0 {
		return ""
	}
	from, err := netip.ParseAddr(req.From)
	for _, s := range token.Subnets {
		if net, bad := netip.ParsePrefix(s); err == nil && bad == nil && net.Contains(from.Unmap()) {
			return ""
		}
	}
	return fmt.Sprintf("the token is not for hosts at %s", req.From)
}
