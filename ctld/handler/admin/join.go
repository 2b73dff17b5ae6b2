package admin

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/conf"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/state"
)

// The roles that certificates are made for, and the lifetimes that a token may have.
const (
	roleCompute    = "compute"
	roleLogin      = "login"
	roleRemote     = "remote"
	roleController = "controller"

	defaultLifetime = time.Hour
	longestLifetime = 366 * 24 * time.Hour
)

// tokens makes, lists and drops join tokens: tokens.change. For administrators: whoever
// has a token of a login host will be believed about all users but root.
func tokens(ctx context.Context, core service.Core, r *service.Request) error {
	var q api.TokenRequest
	if err := r.Decode(&q); err != nil {
		return err
	}
	if !r.Administers(core.Snapshot()) {
		return api.Denied(slurm.TextInvalidUser)
	}
	switch q.Verb {
	case "create":
		return makeToken(ctx, core, r, &q)
	case "list":
		return listTokens(core, r)
	case "drop":
		return commitTrust(ctx, core, r, &state.ChangeTrust{Drop: q.ID}, new(service.Words).Add("muster", "token", "drop", strconv.FormatUint(q.ID, 10)))
	}
	return api.Invalid(fmt.Sprintf("tokens are not changed by %q, but by create, list and drop", q.Verb))
}

// commitTrust proposes a change, and answers with an empty message.
func commitTrust(ctx context.Context, core service.Core, r *service.Request, c *state.ChangeTrust, asked *service.Words) error {
	result, err := r.Propose(ctx, core, r.SealAsked(core, c, asked.String()))
	if err != nil {
		return err
	}
	if err := service.ResultError(result); err != nil {
		return err
	}
	return r.Answer(&api.TokenReply{})
}

func makeToken(ctx context.Context, core service.Core, r *service.Request, q *api.TokenRequest) error {
	life := time.Duration(q.Lifetime) * time.Second
	if life == 0 {
		life = defaultLifetime
	}
	names, err := hostlist.Expand(q.Names)
	switch {
	case q.Role != roleCompute && q.Role != roleLogin && q.Role != roleRemote:
		return api.Invalid(fmt.Sprintf("role %q: want compute, login or remote; controllers get their certificates from `muster certs issue`", q.Role))
	case err != nil:
		return api.Invalid(fmt.Sprintf("names %q: %v", q.Names, err))
	case len(names) == 0 && q.Uses != 1:
		return api.Invalid("a token that may be used more than once needs the names of its hosts")
	case life > longestLifetime:
		return api.Invalid(fmt.Sprintf("a lifetime of %s: want at most %s", life, longestLifetime))
	}
	for _, s := range q.Subnets {
		if _, err := netip.ParsePrefix(s); err != nil {
			return api.Invalid(fmt.Sprintf("subnet %q: want an address with the length of its prefix, as 10.1.0.0/16", s))
		}
	}
	text, id, hash, err := core.Authority().NewToken()
	if err != nil {
		return api.Errorf(api.ErrInternal, "making a token: %v", err)
	}
	token := &state.JoinToken{ID: id, Hash: hash, Role: q.Role, Names: q.Names, Subnets: q.Subnets, Uses: q.Uses, Expires: core.Now().Add(life)}
	result, err := r.Propose(ctx, core, r.SealAsked(core, &state.ChangeTrust{Make: token}, "muster token create"))
	if err != nil {
		return err
	}
	if err := service.ResultError(result); err != nil {
		return err
	}
	if result.Repeated { // its secret went with the reply that was lost
		return api.Errorf(api.ErrUnavailable, "the token was made, and the reply that had it was lost: drop the newest token of `muster token list`, and make another")
	}
	return r.Answer(&api.TokenReply{Token: text})
}

func listTokens(core service.Core, r *service.Request) error {
	snap := core.Snapshot()
	reply := &api.TokenReply{Zone: snap.Cluster().TimeZone}
	for _, t := range snap.Trust().Tokens {
		if core.Now() < t.Expires {
			reply.Tokens = append(reply.Tokens, api.TokenRecord{ID: t.ID, Role: t.Role, Names: t.Names, Subnets: t.Subnets,
				Uses: t.Uses, Used: t.Used, Made: t.Made, Expires: t.Expires, By: t.By})
		}
	}
	return r.Answer(reply)
}

// join gives a host that shows a token a certificate: identity.join. It comes from
// controllers alone, which have seen the host's address.
func join(ctx context.Context, core service.Core, r *service.Request) error {
	var q api.JoinRequest
	if err := r.Decode(&q); err != nil {
		return err
	}
	snap := core.Snapshot()
	hash := core.Authority().TokenHash(q.Secret)
	token := snap.Trust().Token(q.ID)
	why := token.Refuses(hash, core.Now())
	if why == "" {
		why = hostRefused(token, &q)
	}
	if why == "" && token.Role == roleCompute && snap.NodeNamed(q.Name) == nil {
		why = fmt.Sprintf("the cluster file names no node %q", q.Name)
	}
	if why != "" {
		return api.Denied(why)
	}
	after := snap.Trust().RevokedThrough(token.Role, q.Name)
	cert, err := core.Authority().Certify(q.Certificate, token.Role, q.Name, max(core.Now(), after))
	if err != nil {
		return api.Invalid(err.Error())
	}
	result, err := r.Propose(ctx, core, r.SealAsked(core, &state.ChangeTrust{Use: &state.TokenUse{ID: q.ID, Hash: hash, Name: q.Name}},
		new(service.Words).Add("join", q.Name, "from", q.From).String()))
	switch {
	case err != nil:
		return err
	case result.Code != state.OK:
		return api.Denied(result.Text) // another host was faster
	}
	reply := &api.JoinReply{Certificate: cert, Role: token.Role, Cluster: snap.Cluster().Name}
	describeHost(reply, q.Name, snap.Cluster().Source, core.Controllers())
	return r.Answer(reply)
}

// describeHost adds what the cluster file has for the command line of a host's daemon.
func describeHost(reply *api.JoinReply, name, source string, members []service.Controller) {
	file, err := conf.ParseAccepted("cluster.toml", []byte(source))
	if err != nil { // the certificate is good all the same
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

// hostRefused says why a token is not for a host; "" if it is.
func hostRefused(token *state.JoinToken, q *api.JoinRequest) string {
	if names, err := hostlist.Expand(token.Names); err != nil || len(names) > 0 && !slices.Contains(names, q.Name) {
		return fmt.Sprintf("the token is not for %q, but for %s", q.Name, token.Names)
	}
	if len(token.Subnets) == 0 {
		return ""
	}
	from, err := netip.ParseAddr(q.From)
	for _, s := range token.Subnets {
		if net, bad := netip.ParsePrefix(s); err == nil && bad == nil && net.Contains(from.Unmap()) {
			return ""
		}
	}
	return fmt.Sprintf("the token is not for hosts at %s", q.From)
}

// revoke has the certificates refused that a daemon has had so far, or the tokens of a
// user: identity.revoke. A member of the controllers is refused: the others would wait for
// its vote, and a cluster of which half is refused has no leader.
func revoke(ctx context.Context, core service.Core, r *service.Request) error {
	var q api.RevokeRequest
	if err := r.Decode(&q); err != nil {
		return err
	}
	switch {
	case !r.Administers(core.Snapshot()):
		return api.Denied(slurm.TextInvalidUser)
	case q.Role == roleController && slices.ContainsFunc(core.Controllers(), func(c service.Controller) bool { return c.Name == q.Name }):
		return api.Invalid(fmt.Sprintf("%s is one of the controllers: take it out first with `muster controllers remove %s`", q.Name, q.Name))
	case q.Role != roleCompute && q.Role != roleLogin && q.Role != roleRemote && q.Role != roleController && q.Role != service.UserTokens:
		return api.Invalid(fmt.Sprintf("role %q: want compute, login, remote or controller, or user for somebody's tokens", q.Role))
	case q.Name == "":
		return api.Invalid("whose certificate or tokens? Give the name of the host or user")
	}
	return commitTrust(ctx, core, r, &state.ChangeTrust{Revoke: &state.Revocation{Role: q.Role, Name: q.Name, Through: max(core.Now(), core.Authority().Wall())}},
		new(service.Words).Add("muster", "certs", "revoke", "--role", q.Role, q.Name))
}
