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
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/rpc"
	"muster/conf"
	"muster/internal/atomicfile"
	"muster/internal/hostlist"
)

// InitOptions holds the arguments of muster init. The zero value creates a cluster of dynamic nodes.
type InitOptions struct {
	Name       string // of the cluster
	Config     string // cluster file to copy
	Import     string // slurm.conf to convert
	Controller string // name of this controller; "" means the short host name
	Address    string // host name or IP address of this controller; "" means its name
	// Ports override those of the cluster file unless they are 0.
	Port     uint16
	NodePort uint16
	HTTPPort uint16
	Node     bool // make this host a compute node too
	Lab      bool // set [access] submit_on_nodes
}

// Init creates a cluster with this host as its only running controller, waits until it responds or
// ctx ends, and prints the commands with which other hosts join.
func (h *Host) Init(ctx context.Context, o InitOptions) error {
	if o.Config != "" && o.Import != "" {
		return errors.New("--conf and --import cannot be used together")
	}
	o.Controller = cmp.Or(o.Controller, ShortHostName())
	if err := h.checkCanInit(ctx, o.Node); err != nil {
		return err
	}
	file, err := h.clusterFile(&o)
	if err != nil {
		return err
	}
	self, _ := o.findSelf(file)
	s, err := h.createController(file, self)
	if err != nil {
		return err
	}
	m := member{certs: h.Layout.Certs, socket: h.Layout.Socket}
	m.id, err = identity.Load(m.certs)
	if err != nil {
		return err
	}
	if m.id.Cluster != file.Cluster.Name || m.id.Name != self.Name {
		return fmt.Errorf("the certificate in %s belongs to %s, but %s describes controller %s of cluster %s", m.certs, m.id.Peer, h.Layout.Config, self.Name, file.Cluster.Name)
	}
	if _, err := h.startServices(ctx, s, ""); err != nil {
		return err
	}
	if !h.managesServices() && !isListening(m.socket) {
		h.printf("Then run this command again, to print the join commands for the other hosts.")
		return nil
	}

	client := &controllerClient{transport: rpc.NewTransport(m.id), addresses: distinct(slices.Concat([]string{localAddress(self)}, s.Controllers))}
	active, err := client.activeConfig(ctx)
	if err == nil {
		err = awaitLeader(ctx, m)
	}
	if err != nil {
		return h.withLog(fmt.Errorf("the controller does not respond: %w", err), ControllerUnit)
	}
	h.printf("Cluster %s is running.", active.Cluster.Name)
	if o.Node {
		if err := h.joinOwnNode(ctx, self, o.NodePort); err != nil {
			return err
		}
	} else if h.managesServices() {
		h.printCommandsNote() // a join prints it too
	}
	if err := h.printInvitations(ctx, client, active, o.NodePort); err != nil {
		return err
	}
	h.printNextSteps(self, o.Node)
	return nil
}

// checkCanInit returns an error if the host lacks a service or already has another role.
func (h *Host) checkCanInit(ctx context.Context, withNode bool) error {
	if err := h.checkInstalled(ctx, identity.Controller); err != nil {
		return err
	}
	if withNode {
		if err := h.checkInstalled(ctx, identity.Compute); err != nil {
			return err
		}
	}
	if peer, err := identity.ReadPeer(h.Layout.Certs); err == nil && peer.Role != identity.Controller {
		return fmt.Errorf("this host is already a %s host of cluster %s; to leave it, stop its services and move %s away", peer.Role, peer.Cluster, h.Layout.Certs)
	}
	return nil
}

// createController creates the parts of a new cluster that are missing. The settings are saved last
// and mark the creation as complete.
func (h *Host) createController(file *conf.File, self conf.Daemon) (settings, error) {
	certs := h.Layout.Certs
	data := h.Layout.controllerData(file, self.Name)
	marker := filepath.Join(data, conf.BootstrapMarker)
	s, err := h.loadSettings()
	if err != nil {
		return s, err
	}
	isCreated := len(s.Controllers) > 0 && identity.HasCertificate(certs)
	if isCreated {
		if _, err := os.Stat(marker); err != nil && !hasData(data) {
			return s, fmt.Errorf("this host was a controller of cluster %s, but its data directory %s is empty; "+
				"rejoin the other controllers with muster join, restore a backup with muster restore, or move %s away to create a new cluster", file.Cluster.Name, data, certs)
		}
		return s, nil
	}
	if !hasData(data) {
		if !self.Voter {
			return s, fmt.Errorf("controller %s has votes = false; run muster init on a voting controller", self.Name)
		}
		if err := h.checkPortFree(self); err != nil {
			return s, fmt.Errorf("%w, or change the ports in %s", err, h.Layout.Config)
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(data), 0o755), os.MkdirAll(data, 0o700)); err != nil {
			return s, err
		}
		// The controller's user may own the directory, so root must not follow a symbolic link in it.
		if err := atomicfile.WriteDurably(marker, nil, 0o600); err != nil {
			return s, err
		}
	} else if !identity.HasAuthorityKey(certs) && !identity.HasCertificate(certs) {
		return s, fmt.Errorf("%s holds the data of an earlier cluster, whose certificates are not in %s; restore them, or move the data away", data, certs)
	}
	if !identity.HasCertificate(certs) {
		if err := h.issueFirstCertificate(file.Cluster.Name, self); err != nil {
			return s, err
		}
	}
	s.Controllers = self.Endpoints()
	return s, h.saveSettings(s)
}

// checkPortFree returns an error if another program, typically slurmctld, uses the controller's port.
func (h *Host) checkPortFree(self conf.Daemon) error {
	if h.NoStart {
		return nil
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(self.Bind, strconv.Itoa(int(self.Port))))
	if err != nil {
		return fmt.Errorf("%w; stop the program that uses the port", err)
	}
	return listener.Close()
}

// issueFirstCertificate issues the controller's certificate, and first creates the CA if there is none.
func (h *Host) issueFirstCertificate(cluster string, self conf.Daemon) error {
	certs := h.Layout.Certs
	now := time.Now()
	if identity.HasKey(certs) {
		if err := identity.Archive(certs, now); err != nil {
			return err
		}
	}
	if !identity.HasAuthorityKey(certs) {
		authority, err := identity.NewAuthority(cluster, now)
		if err != nil {
			return err
		}
		if err := authority.Save(certs); err != nil {
			return err
		}
		h.printf("Created the certificate authority in %s.", certs)
	}
	authority, err := identity.LoadAuthority(certs)
	if err != nil {
		return err
	}
	return authority.Issue(certs, identity.Controller, self.Name, now, httpsHosts(self.Addresses...)...)
}

// localAddress returns an address of this host's controller that needs no name resolution.
func localAddress(self conf.Daemon) string {
	return net.JoinHostPort(cmp.Or(self.Bind, "127.0.0.1"), strconv.Itoa(int(self.Port)))
}

// joinOwnNode makes the controller's host a compute node.
func (h *Host) joinOwnNode(ctx context.Context, self conf.Daemon, port uint16) error {
	token, err := h.createOwnNodeToken(ctx, self.Endpoints())
	if err != nil {
		return err
	}
	return h.join(ctx, JoinOptions{Token: token, Controllers: self.Endpoints(), Name: self.Name, Port: port})
}

// isController reports whether this host has the certificate of the named controller.
func (h *Host) isController(name string) bool {
	peer, err := identity.ReadPeer(h.Layout.Certs)
	return err == nil && peer.Role == identity.Controller && peer.Name == name
}

// createOwnNodeToken returns a token with which this controller's host joins as a node of the same name.
func (h *Host) createOwnNodeToken(ctx context.Context, controllers []string) (*identity.Token, error) {
	id, err := identity.Load(h.Layout.Certs)
	if err != nil {
		return nil, err
	}
	client := &controllerClient{transport: rpc.NewTransport(id), addresses: controllers}
	active, err := client.activeConfig(ctx)
	if err != nil {
		return nil, err
	}
	_, isDeclared := active.Node(id.Name)
	request := &api.TokenRequest{Role: string(identity.Compute), Names: id.Name, Uses: 1, Lifetime: seconds(time.Minute), Dynamic: !isDeclared}
	reply, err := client.createToken(ctx, request)
	if err != nil {
		return nil, fmt.Errorf("add node %s: %w", id.Name, err)
	}
	return identity.ParseToken(reply.Token)
}

// invitation is a join command that Init prints.
type invitation struct {
	heading string
	request api.TokenRequest
	flags   []string
}

// invitations returns the join commands for a cluster.
func invitations(file *conf.File, nodePort uint16) []invitation {
	const day = 24 * time.Hour
	controllers := uint32(min(max(2, len(file.Controllers)-1), 4))
	list := []invitation{{
		heading: fmt.Sprintf("Controllers, optional (%d hosts, within 1 hour; this token grants full control of the cluster):", controllers),
		request: api.TokenRequest{Role: string(identity.Controller), Uses: controllers, Lifetime: seconds(time.Hour)},
	}}
	if len(file.Nodes) > 0 {
		var names []string
		for _, n := range file.Nodes {
			names = append(names, n.Name)
		}
		list = append(list, invitation{
			heading: "Compute nodes declared in cluster.toml (within 24 hours):",
			request: api.TokenRequest{Role: string(identity.Compute), Names: hostlist.Compress(names), Lifetime: seconds(day)},
		})
	}
	if file.Cluster.AllowsDynamicNodes() {
		dynamic := invitation{
			heading: "Compute nodes that register themselves (any number, within 24 hours):",
			request: api.TokenRequest{Role: string(identity.Compute), Dynamic: true, Lifetime: seconds(day)},
		}
		if nodePort != 0 {
			dynamic.flags = []string{"--port", strconv.Itoa(int(nodePort))}
		}
		list = append(list, dynamic)
	}
	if file.Cluster.Access.SubmitOnNodes { // a lab needs only nodes, and people copy the first command
		return list[1:]
	}
	return append(list, invitation{
		heading: "Login host (1 host, within 24 hours):",
		request: api.TokenRequest{Role: string(identity.Login), Uses: 1, Lifetime: seconds(day)},
	})
}

func seconds(d time.Duration) uint32 { return uint32(d / time.Second) }

func (h *Host) printInvitations(ctx context.Context, client *controllerClient, active *conf.File, nodePort uint16) error {
	h.printf("\nTo add a host, install its package, run the command on it as root, and paste the token when asked.")
	for _, i := range invitations(active, nodePort) {
		reply, err := client.createToken(ctx, &i.request)
		if err != nil {
			return fmt.Errorf("create a %s token: %w", i.request.Role, err)
		}
		h.printf("\n%s\n  %s\n  %s%s", i.heading, JoinCommand(reply.Controllers, i.flags...), tokenLabel, reply.Token)
	}
	return nil
}

func (h *Host) printNextSteps(self conf.Daemon, isNode bool) {
	h.printf("\nNext steps:")
	if h.Layout.Socket != api.DefaultSocket {
		h.printf("  export %s=%s", api.SocketEnv, ShellQuote(h.Layout.Socket))
	}
	h.printf("  sinfo                  list the nodes")
	if isNode {
		h.printf("  %-21s  check that jobs and GPUs work", "muster health test "+self.Name)
	}
	h.printf("  srun hostname          run a first job, as an ordinary user")
	h.printf("  muster doctor          check the hosts for mistakes")
	h.printf("  muster token create    create another token")
	if self.HTTPPort != 0 {
		h.printf("  muster web             print a sign-in link for the web interface")
	}
	if os.Geteuid() == 0 && cmp.Or(os.Getenv("SUDO_USER"), "root") == "root" {
		h.printf("\nYou are working as root, whose batch jobs cannot use srun. To run jobs, create a user with the same UID on every host:\n" +
			"  useradd --create-home --shell /bin/bash --uid 2000 NAME\n  su - NAME")
	}
}
