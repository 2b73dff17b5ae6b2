package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/rpc"
	"muster/conf"
	"muster/internal/atomicfile"
	"muster/internal/english"
	"muster/internal/naming"
	"muster/internal/network"
	"muster/internal/wire"
)

const (
	quorumRemedy  = "start the other controllers or, if most have lost their data, run muster controllers recover on one that still has it"
	restoreRemedy = "if no controller has the cluster's data any more, run muster restore with a backup"
)

// errAllEmpty ends the search of the controller that may create the cluster.
var errAllEmpty = errors.New("no controller has a cluster")

var errSetUpMeanwhile = errors.New("another command has set up or restored this host in the meantime; run this one again")

// clusterSearch decides what a host does while no controller grants its join request.
type clusterSearch struct {
	options   *Options
	isCreator bool
	found     string // address of a controller that has had the cluster at any time during the search
}

func firstVoter(file *conf.File) string {
	for _, c := range file.Controllers {
		if c.Voter {
			return c.Name
		}
	}
	return ""
}

// addresses returns whom to ask. The creator also asks the controllers in its file.
func (s *clusterSearch) addresses() []string {
	list := slices.Clone(s.options.Controllers)
	if !s.isCreator {
		return list
	}
	for _, c := range s.options.File.Controllers {
		list = slices.DeleteFunc(list, func(address string) bool { return slices.Contains(c.Endpoints(), address) })
		if c.Name != s.options.Name {
			list = append(list, strings.Join(c.Endpoints(), ","))
		}
	}
	return list
}

// observe reports whether an answer shows that the cluster exists, and remembers that.
func (s *clusterSearch) observe(a answer) bool {
	// Without a quorum, a controller may let the request time out. One without a cluster responds at once.
	isFound := errorKind(a.err) != 0 || a.authority != nil && errors.Is(a.err, os.ErrDeadlineExceeded)
	if isFound {
		s.found = a.address
	}
	return isFound
}

// conclude returns why the host waits after a failed request to each of the addresses, or a permanentError.
func (s *clusterSearch) conclude(answers []answer) error {
	o := s.options
	var failures []error
	var empty []string
	for _, a := range answers {
		response, isEmpty := errors.AsType[*api.NoClusterError](a.err)
		switch {
		case !isEmpty:
			failures = append(failures, fmt.Errorf("%s: %w", a.address, a.err))
		case response.Name == o.Name:
		case response.IsCreator && s.isCreator:
			failures = append(failures, fmt.Errorf("%s is the first voter in its own file; give all controllers the same one", response.Name))
		default:
			empty = append(empty, response.Name)
		}
	}
	failed := errors.Join(failures...)
	switch {
	case s.found != "":
		return errors.Join(fmt.Errorf("the controller at %s has the cluster, but no quorum; %s", s.found, quorumRemedy), failed)
	case errors.Is(failed, identity.ErrRefused) && len(empty) == 0:
		return permanentError{fmt.Errorf("%w\ncheck that the token or secret is this cluster's, the address, and this host's clock", failed)}
	case !s.isCreator:
		problem := fmt.Errorf("no controller at %s has a cluster and responds; check the address, that muster-ctld runs, and that no firewall blocks its port",
			english.List(o.Controllers))
		if _, hasToken := o.Credentials.(*JoinToken); !hasToken { // a token shows that the cluster has worked recently
			problem = fmt.Errorf("%w; %s; for a new cluster, run muster up on all controllers, with --create on the first", problem, restoreRemedy)
		}
		return errors.Join(problem, failed)
	}
	for _, c := range o.File.Controllers { // by name, because two addresses can lead to one host
		if c.Name != o.Name && !slices.Contains(empty, c.Name) {
			failed = errors.Join(fmt.Errorf("%s has not; run muster up there", c.Name), failed)
		}
	}
	if failed != nil {
		return fmt.Errorf("before a cluster is created, all controllers must confirm that they have none:\n%w", failed)
	}
	return permanentError{errAllEmpty}
}

// ownTable returns the settings of this controller, as far as the options show them.
func (o *Options) ownTable() conf.Daemon {
	if o.File != nil {
		if self, ok := o.File.Controller(o.Name); ok {
			return self
		}
	}
	i := slices.IndexFunc(o.Controllers, func(address string) bool { return strings.HasPrefix(address, o.Name+":") })
	_, text, _ := net.SplitHostPort(o.Controllers[max(i, 0)])
	port, _ := strconv.ParseUint(text, 10, 16) // dialing reports an invalid port
	return conf.Daemon{Name: o.Name, Port: cmp.Or(o.Port, uint16(port))}
}

// listen opens a controller's port. That fails if another program, typically slurmctld, uses it.
func listen(self conf.Daemon) (net.Listener, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort(self.Bind, strconv.Itoa(int(self.Port))))
	if err != nil {
		return nil, fmt.Errorf("%w; stop the program that uses the port", err)
	}
	return listener, nil
}

// answerNoCluster tells other hosts that this controller has no cluster, until stop is first called.
func answerNoCluster(ctx context.Context, o *Options, ca *identity.Authority, isCreator bool) (stop func(), err error) {
	ca, err = ca.WithNewID(time.Now()) // so that the certificate is valid in no cluster
	if err != nil {
		return nil, err
	}
	id, err := ca.IssueInMemory(identity.Controller, o.Name, time.Now())
	if err != nil {
		return nil, err
	}
	listener, err := listen(o.ownTable())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var server sync.WaitGroup
	server.Go(func() { rpc.ServeNoCluster(ctx, listener, id, &api.NoClusterError{Name: o.Name, IsCreator: isCreator}) })
	return func() {
		cancel()
		server.Wait()
	}, nil
}

// createAlone creates a cluster for Init. The other controllers cannot confirm anything under a new CA, so whatever
// listens on their ports counts as a cluster, and so does a host that does not answer.
func (h *Host) createAlone(ctx context.Context, o *Options, s *settings) error {
	if peer, err := identity.ReadPeer(h.Layout.Certs); err == nil {
		return fmt.Errorf("this host is already a %s host of cluster %s; to make it a controller there, run muster join --role controller", peer.Role, peer.Cluster)
	}
	if !o.ownTable().Voter {
		return fmt.Errorf("controller %s has votes = false; run muster init on a voting controller", o.Name)
	}
	if h.Services != nil {
		listener, err := listen(o.ownTable())
		if err != nil {
			return fmt.Errorf("%w, or choose other ports, as in --port 7817 --node-port 7818", err)
		}
		listener.Close()
	}
	for _, c := range o.File.Controllers {
		if c.Name == o.Name {
			continue
		}
		conn, err := network.System().DialTimeout(ctx, strings.Join(c.Endpoints(), ","), probeTimeout)
		if err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
			return fmt.Errorf("controller %s cannot be reached, so the cluster may exist, and none was created; "+
				"start that host and open its port, or leave it out of the file until it joins: %w", c.Name, err)
		}
		if err == nil {
			conn.Close()
			return fmt.Errorf("controller %s answers on its port, so the cluster may exist, and none was created; to rejoin it, run %s there, and then here: %s",
				c.Name, tokenCommand(identity.Controller, o.Name), JoinCommand(c.Endpoints()))
		}
	}
	ca, err := identity.NewAuthority(o.File.Cluster.Name, time.Now())
	if err != nil {
		return err
	}
	return h.create(o, s, &Secret{Authority: ca})
}

// create writes the files of a new cluster. The certificate comes last: without it no daemon starts, and the next run
// begins again.
func (h *Host) create(o *Options, s *settings, secret *Secret) error {
	if conf.HasControllerData(h.dataDir(o)) || identity.HasCertificate(h.Layout.Certs) {
		return errSetUpMeanwhile
	}
	const fileName = "the file for the new cluster"
	if err := errors.Join(o.File.CheckNames(fileName, naming.Check), o.File.CheckDormant(fileName)); err != nil {
		return err
	}
	now := time.Now()
	self := o.ownTable()
	ca, err := secret.Authority.WithNewID(now)
	if err != nil {
		return err
	}
	if local, err := conf.Load(h.Layout.Config); err == nil && local.Cluster.Source != o.File.Cluster.Source {
		return fmt.Errorf("%s differs from the file for the new cluster; pass it to --conf, or move it away", h.Layout.Config)
	}
	if !exists(h.Layout.Config) {
		if err := h.update(h.Layout.Config, []byte(o.File.Cluster.Source)); err != nil {
			return err
		}
		h.printf("Wrote %s.", h.Layout.Config)
	}
	s.Controllers = distinct(slices.Concat(self.Endpoints(), o.Controllers))
	certs := h.Layout.Certs
	if err := errors.Join(h.saveSettings(*s), writeMarker(h.bootstrapMarker(o), wire.Encode(nil, &secret.Set)), identity.Archive(certs, now)); err != nil {
		return err
	}
	if err := ca.Save(certs); err != nil {
		return err
	}
	h.printf("Created the certificate authority in %s.", certs)
	h.record("Created cluster " + ca.Cluster() + ".")
	return ca.Issue(certs, identity.Controller, self.Name, now, httpsHosts(self.Addresses...)...)
}

// writeMarker creates a file in a controller's data directory.
func writeMarker(path string, content []byte) error {
	data := filepath.Dir(path)
	if err := errors.Join(os.MkdirAll(filepath.Dir(data), 0o755), os.MkdirAll(data, 0o700)); err != nil {
		return err
	}
	// The controller's user may own the directory, so root must not follow a symbolic link in it.
	return atomicfile.WriteDurably(path, content, 0o600)
}
