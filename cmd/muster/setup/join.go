package setup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/api/identity"
	"muster/api/rpc"
	"muster/internal/hostsfile"
	"muster/internal/network"
	"muster/internal/shellword"
	"muster/internal/stdio"
)

// Join is Up with a token from in, unless o.Credentials is one. Without o.Roles, the host gets the role of that token. If in is a terminal, Join
// prompts only if the host lacks a certificate.
func (h *Host) Join(ctx context.Context, o Options, in io.Reader, prompt io.Writer) (err error) {
	given, ok := o.Credentials.(*JoinToken)
	if !ok {
		given = new(JoinToken)
	}
	source := &JoinToken{Token: given.Token, ask: func() (*identity.Token, error) { return readToken(in, prompt) }}
	o.Credentials = source
	members, _ := h.members() // Up reports a damaged certificate
	needsToken := len(members) == 0 || o.Renew
	if len(o.Roles) == 0 && source.Token == nil && (needsToken || !stdio.IsTerminal(in)) {
		source.Token, err = source.ask()
		if err != nil && (needsToken || !errors.Is(err, errNoToken)) {
			return err
		}
	}
	switch {
	case len(o.Roles) > 0:
	case source.Token != nil:
		o.Roles = []identity.Role{source.Token.Role()}
	default:
		for _, m := range members {
			o.Roles = append(o.Roles, m.id.Role)
		}
		h.printf("This host has already joined. To add a role, use --role. To replace its certificate, use --renew.")
	}
	err = h.Up(ctx, o)
	if err == nil && slices.Contains(o.Roles, identity.Compute) {
		node := cmp.Or(o.Name, ShortHostName())
		h.warnOfNodeName(ctx, node)
		h.printf("To check that its jobs and GPUs work, run this on a controller: muster health test %s", node)
	}
	return err
}

// warnOfNodeName warns if the jobs of other nodes will not find this one.
func (h *Host) warnOfNodeName(ctx context.Context, node string) {
	if h.Services == nil { // the daemon may run elsewhere, or as another user
		return
	}
	for _, p := range append(hostcheck.DescribeOwnName(node, hostsfile.CheckReplaceable()), hostcheck.CheckNodeName(ctx, node, "this host")...) {
		h.printf("Warning: %s. %s To check the other nodes, run muster doctor on a controller.", p.Text, p.Fix)
	}
}

// placeRole returns the paths for a role, without an identity. A host can be a compute node in
// addition to one other role.
func (h *Host) placeRole(role identity.Role) member {
	l := &h.Layout
	primary := member{certs: l.Certs, socket: l.Socket}
	if role != identity.Compute {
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
	return err == nil && existing.Role == identity.Compute && role != identity.Compute
}

// obtainCertificate joins the cluster, and adds the settings that it sends to s. It returns errAllEmpty if this host
// is to create the cluster instead.
func (h *Host) obtainCertificate(ctx context.Context, o *Options, s *settings, role identity.Role, secret *Secret) error {
	dir := h.placeRole(role).certs
	if err := errors.Join(checkWritable(dir), checkWritable(filepath.Dir(h.Layout.Settings))); err != nil {
		return err
	}
	key, csr, err := identity.NewCertificateRequest()
	if err != nil {
		return err
	}
	request := api.JoinRequest{Name: o.Name, Certificate: csr, Renew: o.Renew}
	if role == identity.Controller {
		request.Hosts = httpsHosts(o.Address)
	}
	granted, err := h.requestCertificate(ctx, o, secret, request)
	if err != nil {
		return err
	}
	members, _ := h.members() // only Renew gets here with a damaged certificate
	for _, m := range members {
		if !o.Renew && !bytes.Equal(m.id.CA().Raw, granted.authority) {
			return h.otherClusterError(o, m, recreatedProblem)
		}
	}

	reply := granted.reply
	h.warnUnresolvable(ctx, reply.Controllers)
	if len(members) == 0 || o.Renew { // otherwise running daemons would restart with new flags
		s.Controllers = reply.Controllers
	}
	if role == identity.Compute {
		s.Node.Bind = reply.Bind
		s.Node.Port = cmp.Or(reply.Port, s.Node.Port)
		s.Node.DataDir = reply.DataDir
	}
	s.apply(o)
	if err := h.saveSettings(*s); err != nil {
		return err
	}
	return h.saveCertificate(o, role, granted, key)
}

// saveCertificate writes the certificate of a role, and keeps a copy of the files that it replaces.
func (h *Host) saveCertificate(o *Options, role identity.Role, granted answer, key *ecdsa.PrivateKey) error {
	dir := h.placeRole(role).certs
	if h.mustMoveNode(role) {
		if err := os.Rename(dir, h.Layout.NodeCerts); err != nil {
			return err
		}
	}
	if err := identity.Archive(dir, time.Now()); err != nil {
		return err
	}
	if role == identity.Controller {
		// After an interrupted creation, the marker would start a second Raft group with this certificate.
		if err := os.RemoveAll(h.bootstrapMarker(o)); err != nil {
			return err
		}
		ca, err := identity.ParseAuthority(granted.authority, granted.reply.AuthorityKey)
		if err != nil {
			return err
		}
		if err := ca.Save(dir); err != nil {
			return err
		}
	}
	if err := identity.Write(dir, granted.authority, granted.reply.Certificate, key); err != nil {
		return err
	}
	peer, err := identity.ReadPeer(dir)
	if err == nil {
		h.announce("%s is a %s host of cluster %s; its certificate is in %s.", o.Name, role, peer.Cluster, dir)
	}
	return err
}

// checkWritable returns an error if files cannot be created in dir, which need not exist. It changes nothing.
func checkWritable(dir string) error {
	for !exists(dir) {
		dir = filepath.Dir(dir)
	}
	if err := unix.Access(dir, unix.W_OK); err != nil {
		return fmt.Errorf("write to %s: %w; the token was not used", dir, err)
	}
	return nil
}

// answer is the outcome of one join request.
type answer struct {
	address   string
	reply     *api.JoinReply
	authority []byte // the CA certificate, if the server has one that fits the token
	err       error
}

// errorKind returns the kind of a controller's error, or 0 for any other.
func errorKind(err error) api.ErrorKind {
	if apiErr, ok := errors.AsType[*api.Error](err); ok {
		return apiErr.Kind
	}
	return 0
}

// requestCertificate asks the controllers in turn until one grants or refuses the request. It returns errAllEmpty if
// this host is to create the cluster.
func (h *Host) requestCertificate(ctx context.Context, o *Options, secret *Secret, request api.JoinRequest) (last answer, err error) {
	search := &clusterSearch{options: o}
	stopAnswering := func() {}
	maxBackoff := maxJoinBackoff
	isEmptyController := secret.Authority != nil && !identity.HasCertificate(h.Layout.Certs) && !identity.HasCertificate(h.Layout.NodeCerts)
	if isEmptyController {
		maxBackoff = maxPollBackoff
		search.isCreator = o.Create && firstVoter(o.File) == o.Name
		stopAnswering, err = answerNoCluster(ctx, o, secret.Authority, search.isCreator)
		if err != nil {
			return last, err
		}
	}
	defer stopAnswering()
	requestID := api.NewRequestID()
	err = h.keepTrying(ctx, maxBackoff, func() error {
		if isEmptyController && identity.HasCertificate(h.Layout.Certs) { // it has a cluster now, whose daemon needs the port
			return permanentError{errSetUpMeanwhile}
		}
		var answers []answer
		for _, address := range search.addresses() {
			request.RequestID = requestID[:]
			last = answer{address: address}
			last.reply, last.authority, last.err = rpc.Join(ctx, secret.Token, address, request)
			if search.observe(last) {
				stopAnswering() // muster controllers recover would take this host for a running controller
			}
			switch kind := errorKind(last.err); {
			case last.err == nil:
				return nil
			case kind == api.ErrState: // its predecessor does not count as gone yet
				requestID = api.NewRequestID()
				return last.err
			case kind == api.ErrDenied:
				return permanentError{refusalError(o, secret.Token.Role(), last.err)}
			case kind != 0 && kind != api.ErrUnavailable && kind != api.ErrBusy:
				return permanentError{fmt.Errorf("the cluster refused %s: %w", o.Name, last.err)}
			}
			answers = append(answers, last)
		}
		return search.conclude(answers)
	})
	return last, err
}

func refusalError(o *Options, role identity.Role, cause error) error {
	remedy := "for another token"
	if o.hasSecrets() {
		remedy = "a secret must be the one from the latest muster secrets apply; for a token for muster join"
	}
	return fmt.Errorf("the cluster refused %s: %w; %s, run this on a controller: %s", o.Name, cause, remedy, tokenCommand(role, o.Name))
}

// tokenCommand returns the command that creates a join token for a host.
func tokenCommand(role identity.Role, name string) string {
	if role == identity.Compute {
		return "muster token create --names " + name + " (with --dynamic if sinfo does not list the node)"
	}
	return fmt.Sprintf("muster token create --role %s --names %s", role, name)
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
	return "muster join " + shellword.Join(slices.Concat([]string{"--controllers", strings.Join(controllers, ",")}, flags))
}
