package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api/identity"
	"muster/api/rpc"
	"muster/conf"
	"muster/internal/english"
)

// Options says what Up makes of a host.
type Options struct {
	Roles       []identity.Role
	Controllers []string      // HOST or HOST:PORT
	Name        string        // "" means the short host name
	Timeout     time.Duration // 0 means none; a prompt does not count
	Renew       bool          // replace existing certificates

	Credentials Credentials // for each role without a valid certificate

	// Create lets the first voter in File create the cluster, if all controllers report that they have none.
	Create bool
	File   *conf.File

	// Controllers only. Zero values mean the cluster's settings, and Name as the address.
	Address  string
	Port     uint16
	HTTPPort uint16

	// Compute nodes only. Zero values keep the earlier settings.
	NodePort uint16
	Features []string
}

// complete validates the options and fills in their defaults.
func (o *Options) complete() error {
	has := func(role identity.Role) bool { return slices.Contains(o.Roles, role) }
	known := []identity.Role{identity.Controller, identity.Login, identity.Remote, identity.Compute} // in the order of the setup
	switch {
	case len(o.Roles) == 0 || slices.ContainsFunc(o.Roles, func(r identity.Role) bool { return !slices.Contains(known, r) }):
		return fmt.Errorf("--role %q: want controller, compute or login", o.Roles)
	case has(identity.Remote) && len(o.Roles) > 1:
		return errors.New("--role: a remote host can have no other role")
	case !has(identity.Compute) && (len(o.Features) > 0 || o.NodePort != 0):
		return errors.New("--features and --node-port apply only to compute nodes")
	case !has(identity.Controller) && (o.Address != "" || o.Port != 0 || o.HTTPPort != 0):
		return errors.New("--address, --port and --http-port apply only to controllers; a compute node has --node-port")
	case !has(identity.Controller) && (o.Create || o.File != nil):
		return errors.New("--create and --conf apply only to controllers")
	case o.Create && o.File == nil:
		return errors.New("--create needs the cluster file; add --conf FILE")
	}
	// A controller is a login host too.
	o.Roles = slices.DeleteFunc(known, func(r identity.Role) bool { return !has(r) || r == identity.Login && has(identity.Controller) })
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

// Up gives the host its roles, and waits until they work. It keeps the host's other roles.
func (h *Host) Up(ctx context.Context, o Options) error {
	if err := o.complete(); err != nil {
		return err
	}
	s, err := h.loadSettings()
	if err != nil {
		return err
	}
	s.apply(&o)
	if err := o.Credentials.inspect(h, &o); err != nil {
		return err
	}
	missing, err := h.missingCertificates(ctx, &o, s.Controllers)
	if err != nil {
		return err
	}
	if h.DryRun {
		return h.preview(ctx, &o, s, missing)
	}
	steps := map[identity.Role]certify{}
	for _, role := range missing { // all before the first change
		steps[role], err = o.Credentials.prepare(h, &o, role)
		if err != nil {
			return err
		}
	}
	if o.Timeout != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.Timeout)
		defer cancel()
	}
	for _, role := range o.Roles {
		var restart identity.Role
		if obtain := steps[role]; obtain != nil {
			restart = role
			if err := obtain(ctx, &s); err != nil {
				return err
			}
		}
		watched, stop := h.watchCertificate(ctx, &o, role)
		err := h.startRole(watched, &o, &s, role, restart)
		stop()
		if errors.Is(context.Cause(watched), rpc.ErrCertificateRejected) { // no controller had responded at first
			return h.Up(ctx, o)
		}
		if err != nil {
			return err
		}
	}
	if h.Services != nil && len(missing) > 0 {
		h.printCommandsNote()
	}
	return nil
}

// apply adds the options that the command line sets.
func (s *settings) apply(o *Options) {
	s.Controllers = distinct(slices.Concat(s.Controllers, o.Controllers))
	s.Node.Port = cmp.Or(o.NodePort, s.Node.Port)
	if o.Features != nil {
		s.Node.Features = distinct(o.Features)
	}
}

// preview reports what Up would change.
func (h *Host) preview(ctx context.Context, o *Options, s settings, missing []identity.Role) error {
	for _, role := range missing {
		h.announce("Would set up %s as a %s host.", o.Name, role)
	}
	if slices.Contains(o.Roles, identity.Controller) && h.isController(o.Name) && h.needsAdmission(o) {
		h.announce("Would ask the other controllers to readmit %s, which has no data.", o.Name)
	}
	return h.startServices(ctx, s, "")
}

// missingCertificates returns the roles that need a new certificate. That includes a cloud node that has kept its disk,
// because its certificate is revoked when it powers down. It fails if the host's files contradict the options.
func (h *Host) missingCertificates(ctx context.Context, o *Options, controllers []string) ([]identity.Role, error) {
	const remedy = "replace it with muster join --renew, which keeps a copy"
	members, err := h.members()
	for _, m := range members { // first, because under a wrong name the other files look wrong too
		if !o.Renew && slices.Contains(o.Roles, m.id.Role) && m.id.Name != o.Name {
			option := "--name"
			if _, isInit := o.Credentials.(newAuthority); isInit {
				option = "--controller"
			}
			return nil, fmt.Errorf("the certificate in %s is for %s host %s, not for %[2]s host %[4]s; if this is %[3]s, use %[5]s %[3]s, and otherwise %[6]s",
				m.certs, m.id.Role, m.id.Name, o.Name, option, remedy)
		}
	}
	if slices.Contains(o.Roles, identity.Controller) {
		if err := h.checkControllerFiles(o); err != nil {
			return nil, err
		}
	}
	if o.Renew {
		return o.Roles, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w; repair the certificate, or %s", err, remedy)
	}
	missing := slices.Clone(o.Roles)
	for _, m := range members {
		for _, role := range o.Roles {
			isInPlace := (role == identity.Compute) == (m.id.Role == identity.Compute)
			if isInPlace && m.id.Role != role {
				return nil, fmt.Errorf("the certificate in %s is for %s host %s, not for %s host %s; correct the options, or %s", m.certs, m.id.Role, m.id.Name, role, o.Name, remedy)
			}
		}
		err := newControllerClient(m.id, controllers).handshake(ctx)
		switch {
		case errors.Is(err, identity.ErrOtherClusterID):
			return nil, h.otherClusterError(o, m, recreatedProblem)
		case errors.Is(err, rpc.ErrCertificateRejected):
			h.printf("The controllers reject the certificate in %s.", m.certs)
		default:
			missing = slices.DeleteFunc(missing, func(r identity.Role) bool { return r == m.id.Role })
		}
	}
	return missing, nil
}

// checkSameAuthority returns an error if the host has a role under another CA than that of token, which may be nil.
// Renew skips the check, because a member that has missed the replacement of the CA looks the same.
func (h *Host) checkSameAuthority(o *Options, token *identity.Token) error {
	members, _ := h.members() // missingCertificates reports a damaged certificate
	if len(members) == 2 && !o.Renew && h.isController(o.Name) && !members[0].id.CA().Equal(members[1].id.CA()) {
		return fmt.Errorf("this host's node belongs to another cluster or CA than its controller; move only %s away, "+
			"and run muster init --node or muster up --role controller,compute, which ends the node's jobs from another cluster", h.Layout.NodeCerts)
	}
	for _, m := range members {
		if token != nil && !o.Renew && !token.SharesAuthority(m.id) {
			problem := "the token is from another cluster or CA, and was not used"
			if m.id.Role != identity.Controller {
				problem += "\nIf you have replaced this cluster's CA, add --renew; this host's jobs keep running."
			}
			return h.otherClusterError(o, m, problem)
		}
	}
	return nil
}

const recreatedProblem = "a controller has another cluster ID, so its cluster was created anew from the same secrets"

// otherClusterError explains the choice between the cluster of m and another.
func (h *Host) otherClusterError(o *Options, m member, problem string) error {
	leave := "run muster join --renew with a token, which ends this host's jobs"
	if h.isController(m.id.Name) {
		data := h.dataDir(o)
		paths := slices.DeleteFunc([]string{h.Layout.Certs, h.Layout.NodeCerts, h.Layout.Config, data}, func(path string) bool { return !exists(path) })
		leave = fmt.Sprintf("stop its services, move %s away, and run this command again. %s", english.List(paths), conf.DescribeControllerData(data))
	}
	return fmt.Errorf("this host belongs to cluster %s (ID %s), but %s\n"+
		"Compare squeue and sacct in both clusters. If the other one is a mistake, join its controller to this one, or run muster restore there.\n"+
		"To make this host leave its cluster instead, %s", m.id.Cluster, m.id.CA().Subject.SerialNumber, problem, leave)
}

// startRole starts the host's daemons, and waits until a role works whose certificate exists.
func (h *Host) startRole(ctx context.Context, o *Options, s *settings, role, restart identity.Role) (err error) {
	m := h.placeRole(role)
	m.id, err = identity.Load(m.certs)
	if err != nil {
		return err
	}
	if role == identity.Controller {
		return h.startController(ctx, o, s, m, restart)
	}
	if err := h.startServices(ctx, *s, restart); err != nil || h.Services == nil {
		return err
	}
	if role == identity.Compute {
		if h.Services.IsActive(ctx, SlurmdUnit) {
			h.printf("Warning: %s. %s", SlurmdProblem, SlurmdFix)
		}
		return h.awaitNode(ctx, m, h.nodeStart)
	}
	if err := h.awaitLeader(ctx, m); err != nil {
		return h.withLog(fmt.Errorf("%s does not reach the cluster: %w", LoginUnit.Name, err), LoginUnit)
	}
	h.printf("Commands on %s now reach the cluster.", o.Name)
	return nil
}
