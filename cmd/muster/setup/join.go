package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/rpc"
	"muster/conf"
	"muster/internal/network"
)

// JoinOptions holds the arguments of muster join.
type JoinOptions struct {
	Token       *identity.Token
	Controllers []string // HOST or HOST:PORT
	Name        string   // "" means the short host name
	Renew       bool     // replace an existing certificate
	// Port is the port of a controller, or the step port of a node. 0 means the cluster's setting.
	Port uint16

	Address  string // controllers only: host name or IP address; "" means Name
	HTTPPort uint16 // controllers only; 0 means the port of the first controller

	Features []string // dynamic nodes only
	Conf     string   // dynamic nodes only: node parameters as for slurmd --conf
}

// complete validates the options and fills in their defaults.
func (o *JoinOptions) complete() error {
	role := o.Token.Role()
	switch {
	case role != identity.Compute && (len(o.Features) > 0 || o.Conf != ""):
		return fmt.Errorf("--features and --conf apply to compute nodes, but this is a %s token", role)
	case role != identity.Controller && (o.Address != "" || o.HTTPPort != 0):
		return fmt.Errorf("--address and --http-port apply to controllers, but this is a %s token", role)
	case role != identity.Controller && role != identity.Compute && o.Port != 0:
		return fmt.Errorf("--port applies to controllers and compute nodes, but this is a %s token", role)
	case strings.ContainsAny(o.Conf+strings.Join(o.Features, ""), "\n\r"):
		return errors.New("--features and --conf must not contain line breaks")
	}
	if err := conf.CheckNodeParameters(o.Conf); err != nil {
		return fmt.Errorf("--conf: %w", err)
	}
	if err := conf.CheckFeatures(o.Features); err != nil {
		return fmt.Errorf("--features: %w", err)
	}
	o.Name = cmp.Or(o.Name, ShortHostName())
	o.Controllers = distinct(o.Controllers)
	if len(o.Controllers) == 0 {
		return errors.New("--controllers: want the address of a controller, such as c1 or c1:6817")
	}
	for i, address := range o.Controllers {
		if _, _, err := net.SplitHostPort(address); err != nil {
			o.Controllers[i] = net.JoinHostPort(strings.Trim(address, "[]"), strconv.Itoa(conf.DefaultControllerPort))
		}
	}
	return nil
}

// Join gives the host the role of the token, and waits until the role is operational or ctx ends.
// If the host already has a valid certificate for that role, the token is not used.
func (h *Host) Join(ctx context.Context, o JoinOptions) error {
	err := h.join(ctx, o)
	if err == nil && o.Token.Role() == identity.Compute {
		h.printf("To check that its jobs and GPUs work, run this on a controller: muster health test %s", cmp.Or(o.Name, ShortHostName()))
	}
	return err
}

func (h *Host) join(ctx context.Context, o JoinOptions) error {
	if err := o.complete(); err != nil {
		return err
	}
	role := o.Token.Role()
	if err := h.checkInstalled(ctx, role); err != nil {
		return fmt.Errorf("this is a %s token, and %w, or use a token for another role; the token was not used", role, err)
	}
	m := h.placeRole(role)
	if role == identity.Controller {
		if err := h.checkNoOtherCluster(&o); err != nil {
			return err
		}
		if err := h.checkLocalConfig(o.Name); err != nil {
			return err
		}
	}
	s, err := h.loadSettings()
	if err != nil {
		return err
	}
	var newCertificate identity.Role
	if h.needsCertificate(ctx, m.certs, &o) {
		newCertificate = role
		s, err = h.obtainCertificate(ctx, &o, m.certs, s)
		if err != nil {
			return err
		}
	}
	m.id, err = loadOwnIdentity(m.certs, &o)
	if err != nil {
		return err
	}
	s = h.applyOptions(s, &o)
	if err := h.saveSettings(s); err != nil {
		return err
	}
	h.printf("%s is a %s host of cluster %s; its certificate is in %s.", o.Name, role, m.id.Cluster, m.certs)
	if newCertificate == "" {
		h.printf("Kept the existing certificate and did not use the token. To replace the certificate, add --renew.")
	}
	if role == identity.Controller {
		return h.joinController(ctx, m, s, &o, newCertificate)
	}
	nodeStart, err := h.startServices(ctx, s, newCertificate)
	if err != nil || !h.managesServices() {
		return err
	}
	h.printCommandsNote()
	if role == identity.Compute {
		if h.Services.IsActive(ctx, SlurmdUnit) {
			h.printf("Warning: %s. %s", SlurmdProblem, SlurmdFix)
		}
		return h.awaitNode(ctx, m, nodeStart)
	}
	if err := awaitLeader(ctx, m); err != nil {
		return h.withLog(fmt.Errorf("%s does not reach the cluster: %w", LoginUnit.Name, err), LoginUnit)
	}
	h.printf("Commands on %s now reach the cluster.", o.Name)
	return nil
}

// needsCertificate reports whether the token has to be used. That includes a cloud node that has kept
// its disk, because its certificate is revoked when it powers down.
func (h *Host) needsCertificate(ctx context.Context, dir string, o *JoinOptions) bool {
	if o.Renew || !identity.HasCertificate(dir) || h.mustMoveNode(o.Token.Role()) {
		return true
	}
	id, err := loadOwnIdentity(dir, o)
	if err != nil || id.Role == identity.Controller {
		return false
	}
	client := &controllerClient{transport: rpc.NewTransport(id), addresses: o.Controllers}
	if !client.isRejected(ctx) {
		return false
	}
	h.printf("The controllers reject the certificate in %s. Replacing it, and keeping a copy.", dir)
	return true
}

// placeRole returns the paths for a role, without an identity. A host can be a compute node in
// addition to one other role.
func (h *Host) placeRole(role identity.Role) member {
	l := &h.Layout
	primary := member{certs: l.Certs, socket: l.Socket}
	if role != identity.Compute || l.NodeCerts == "" {
		return primary
	}
	existing, err := identity.ReadPeer(l.Certs)
	hasOtherRole := err == nil && existing.Role != identity.Compute
	if hasOtherRole || identity.HasCertificate(l.NodeCerts) {
		return member{certs: l.NodeCerts, socket: l.NodeSocket}
	}
	return primary
}

// mustMoveNode reports whether the host is only a compute node, whose certificate has to move to
// NodeCerts to make room for role.
func (h *Host) mustMoveNode(role identity.Role) bool {
	existing, err := identity.ReadPeer(h.Layout.Certs)
	return err == nil && existing.Role == identity.Compute && role != identity.Compute && h.Layout.NodeCerts != ""
}

// loadOwnIdentity loads the certificate in dir, and checks that it matches the join.
func loadOwnIdentity(dir string, o *JoinOptions) (*identity.Identity, error) {
	const remedy = "add --renew to replace it, which keeps a copy"
	id, err := identity.Load(dir)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w; repair the certificate, or %s", err, remedy)
	case !o.Token.SharesAuthority(id):
		return nil, fmt.Errorf("the certificate in %s (%s) is from another cluster or CA than the token; %s", dir, id.Peer, remedy)
	case id.Name != o.Name || id.Role != o.Token.Role():
		return nil, fmt.Errorf("the certificate in %s is for %s host %s, not for %s host %s; %s", dir, id.Role, id.Name, o.Token.Role(), o.Name, remedy)
	}
	return id, nil
}

// applyOptions returns s with the options that the command line sets.
func (h *Host) applyOptions(s settings, o *JoinOptions) settings {
	s.Controllers = distinct(slices.Concat(s.Controllers, o.Controllers))
	if o.Token.Role() != identity.Compute {
		return s
	}
	s.Node.Port = cmp.Or(o.Port, s.Node.Port)
	s.Node.Conf = cmp.Or(o.Conf, s.Node.Conf)
	if len(o.Features) > 0 {
		s.Node.Features = o.Features
	}
	if !s.Node.Dynamic && (len(o.Features) > 0 || o.Conf != "") {
		h.printf("Warning: --features and --conf have no effect, because %s is not a dynamic node; edit its [[node]] table instead.", o.Name)
	}
	return s
}

// obtainCertificate uses the token, writes the certificate to dir, and returns s with the settings
// that the cluster sent.
func (h *Host) obtainCertificate(ctx context.Context, o *JoinOptions, dir string, s settings) (settings, error) {
	role := o.Token.Role()
	if err := h.checkSameCluster(o); err != nil {
		return s, err
	}
	// Fail before the token is used if the files cannot be written.
	if err := errors.Join(identity.CreateDir(dir), h.saveSettings(s)); err != nil {
		return s, fmt.Errorf("%w; the token was not used", err)
	}
	key, csr, err := identity.NewCertificateRequest()
	if err != nil {
		return s, err
	}
	requestID := api.NewRequestID()
	request := api.JoinRequest{Name: o.Name, Certificate: csr, RequestID: requestID[:], Renew: o.Renew}
	if role == identity.Controller {
		request.Hosts = httpsHosts(o.Address)
	}
	reply, authority, err := h.requestCertificate(ctx, o, request)
	if apiErr, ok := errors.AsType[*api.Error](err); ok && apiErr.Kind == api.ErrDenied && h.isController(o.Name) && role == identity.Compute {
		// A token that lists no names cannot claim a controller's name, but a controller can create
		// a token that does.
		h.printf("The token was refused (%s), so this controller creates a token for its own node.", apiErr.Text)
		o.Token, err = h.createOwnNodeToken(ctx, o.Controllers)
		if err != nil {
			return s, err
		}
		reply, authority, err = h.requestCertificate(ctx, o, request)
	}
	if err != nil {
		return s, err
	}

	s.Controllers = reply.Controllers
	h.warnUnresolvable(ctx, reply.Controllers)
	if role == identity.Compute {
		s.Node.Bind = reply.Bind
		s.Node.Port = cmp.Or(reply.Port, s.Node.Port)
		s.Node.DataDir = reply.DataDir
		s.Node.Dynamic = reply.Dynamic
	}
	if err := h.saveSettings(s); err != nil {
		return s, err
	}
	if h.mustMoveNode(role) {
		if err := os.Rename(dir, h.Layout.NodeCerts); err != nil {
			return s, err
		}
	}
	if err := identity.Archive(dir, time.Now()); err != nil {
		return s, err
	}
	if role == identity.Controller {
		ca, err := identity.ParseAuthority(authority, reply.AuthorityKey)
		if err != nil {
			return s, err
		}
		if err := ca.Save(dir); err != nil {
			return s, err
		}
	}
	return s, identity.Write(dir, authority, reply.Certificate, key)
}

// checkSameCluster returns an error if the host has a role in a cluster other than the token's.
func (h *Host) checkSameCluster(o *JoinOptions) error {
	if o.Renew {
		return nil
	}
	members, err := h.members()
	for _, m := range members {
		if !o.Token.SharesAuthority(m.id) {
			return fmt.Errorf("this host is %s, which has another CA than the token; to leave that cluster, stop its services and move %s away", m.id.Peer, m.certs)
		}
	}
	return err
}

// rebootGrace is how long a join waits for the leader to notice that the previous daemon of a dynamic
// node is gone. Until then, the node's name is in use.
const rebootGrace = 8 * time.Second

// requestCertificate tries the controllers in turn until one responds. It returns the response and
// the CA certificate.
func (h *Host) requestCertificate(ctx context.Context, o *JoinOptions, request api.JoinRequest) (reply *api.JoinReply, authority []byte, err error) {
	start := time.Now()
	announced := false
	err = keepTrying(ctx, maxJoinBackoff, func() error {
		var failures []error
		for _, address := range o.Controllers {
			reply, authority, err = rpc.Join(ctx, o.Token, address, request)
			if err == nil {
				return nil
			}
			apiErr, isResponse := errors.AsType[*api.Error](err)
			if errors.Is(err, identity.ErrRefused) {
				return permanentError{fmt.Errorf("%s: %w; check the address and this host's clock", address, err)}
			}
			if isResponse && apiErr.Kind == api.ErrState && time.Since(start) < rebootGrace {
				return err
			}
			if isResponse && apiErr.Kind == api.ErrDenied {
				return permanentError{fmt.Errorf("the cluster refused %s: %w; for another token, run this on a controller: %s", o.Name, err, tokenCommand(o.Token.Role()))}
			}
			if isResponse && apiErr.Kind != api.ErrUnavailable && apiErr.Kind != api.ErrBusy {
				return permanentError{fmt.Errorf("the cluster refused %s: %w", o.Name, err)}
			}
			failures = append(failures, fmt.Errorf("%s: %w", address, err))
		}
		if !announced {
			announced = true
			h.printf("Waiting for a controller: %v", failures[0])
		}
		return fmt.Errorf("no controller accepted the request; check the address, that muster-ctld runs, and that no firewall blocks its port:\n%w", errors.Join(failures...))
	})
	return reply, authority, err
}

// tokenCommand returns the command that creates a join token for a role.
func tokenCommand(role identity.Role) string {
	if role == identity.Compute {
		return "muster token create --dynamic (without --dynamic for a node in cluster.toml)"
	}
	return "muster token create --role " + string(role)
}

// warnUnresolvable warns about controllers whose names this host cannot resolve. The host may have
// joined through an IP address, but its daemon uses the addresses that the cluster announces.
func (h *Host) warnUnresolvable(ctx context.Context, addresses []string) {
	for _, address := range addresses {
		first, _, _ := strings.Cut(address, ",")
		if _, err := network.System().Resolve(ctx, first); err != nil {
			name, _, _ := net.SplitHostPort(first)
			h.printf("Warning: this host cannot resolve the controller address %s; add it to DNS or /etc/hosts.", name)
		}
	}
}

// JoinCommand returns the command line with which a host joins. That command asks for the token.
func JoinCommand(controllers []string, flags ...string) string {
	return "muster join " + quoteWords(slices.Concat([]string{"--controllers", strings.Join(controllers, ",")}, flags))
}
