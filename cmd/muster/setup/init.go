package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"muster/api"
	"muster/api/convert"
	"muster/api/identity"
	v1 "muster/api/v1"
	"muster/conf"
	"muster/internal/hostlist"
	"muster/internal/shellword"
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
	Node     bool          // make this host a compute node too
	Lab      bool          // set [access] submit_on_nodes
	Timeout  time.Duration // 0 means none
}

// Init is Up for a cluster with a new CA and this host as its only running controller. If it has created the cluster,
// it prints the commands with which other hosts join.
func (h *Host) Init(ctx context.Context, o InitOptions) error {
	if o.Config != "" && o.Import != "" {
		return errors.New("--conf and --import cannot be used together")
	}
	o.Controller = cmp.Or(o.Controller, ShortHostName())
	if o.Node && h.Services == nil {
		return errors.New("--node and --lab need a running controller; omit --no-start")
	}
	file, err := h.clusterFile(&o)
	if err != nil {
		return err
	}
	self, _ := o.findSelf(file)
	up := Options{Roles: []identity.Role{identity.Controller}, Controllers: self.Endpoints(), Name: self.Name, Timeout: o.Timeout, Create: true, File: file, Credentials: newAuthority{}}
	if o.Node {
		up.Roles = append(up.Roles, identity.Compute)
		up.NodePort = o.NodePort
	}
	isNew := !h.isController(self.Name) || exists(h.bootstrapMarker(&up))
	if err := h.Up(ctx, up); err != nil || h.Services == nil {
		return err
	}
	if !isNew {
		h.printf("To add a host, run muster token create.")
		return nil
	}
	id, err := identity.Load(h.Layout.Certs)
	if err != nil {
		return err
	}
	if err := h.printInvitations(ctx, newControllerClient(id, self.Endpoints()), file, o.NodePort); err != nil {
		return err
	}
	h.printNextSteps(self, o.Node)
	return nil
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
	client := newControllerClient(id, controllers)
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
			dynamic.flags = []string{"--node-port", strconv.Itoa(int(nodePort))}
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
	h.printf("\nTo add a host, install the package, run the command on it as root, and paste the token when asked.")
	for _, i := range invitations(active, nodePort) {
		reply, err := client.createToken(ctx, &i.request)
		if err != nil {
			return fmt.Errorf("create a %s token: %w", i.request.Role, err)
		}
		h.Result.Tokens = append(h.Result.Tokens, DescribeToken(reply))
		h.printf("\n%s\n  %s\n  %s%s", i.heading, JoinCommand(reply.Controllers, i.flags...), tokenLabel, reply.Token)
	}
	return nil
}

// DescribeToken converts the response to the creation of a token.
func DescribeToken(reply *api.TokenReply) v1.CreatedToken {
	t := reply.Tokens[0]
	return v1.CreatedToken{ID: fmt.Sprintf("%016x", t.ID), Role: t.Role, Token: reply.Token, ExpireTime: convert.Time(t.Expires), Controllers: reply.Controllers}
}

func (h *Host) printNextSteps(self conf.Daemon, isNode bool) {
	h.printf("\nNext steps:")
	if h.Layout.Socket != api.DefaultSocket {
		h.printf("  export %s=%s", api.SocketEnv, shellword.Quote(h.Layout.Socket))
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
