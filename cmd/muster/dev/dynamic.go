package dev

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/rpc"
	"muster/conf"
	"muster/partition"
)

// maxDynamicNodes is the max_node_count of a cluster that starts without nodes.
const maxDynamicNodes = 1000

// DynamicNode describes the simulated machine of a dynamic node. Zero values select defaults.
type DynamicNode struct {
	Features string // comma-separated
	CPUs     int
	MemoryMB uint64
	GRES     []string
}

// StartDynamic starts the target, which must be node/NAME, as a dynamic node, and waits until it has
// registered. The node first joins with a new dynamic token, unless it is still part of the cluster.
// If its daemon is running, it is restarted.
func (c *Cluster) StartDynamic(ctx context.Context, target string, node DynamicNode) error {
	name, ok := strings.CutPrefix(target, "node/")
	if !ok || name == kindLogin {
		return errors.New("--dynamic needs a target such as node/x1")
	}
	machine, err := node.define(name)
	if err != nil {
		return err
	}
	client := api.New(c.LoginSocket())
	defer client.Close()
	var list api.NodeList
	if err := api.MethodNodes.Invoke(client, &api.NodeQuery{}, &list); err != nil {
		return err
	}
	d, _, _ := c.find(target) // nil for a new node
	isMember := slices.ContainsFunc(list.Nodes, func(n api.NodeRecord) bool { return n.Name == name })
	hasJoined := d != nil && isMember
	if !hasJoined {
		if err := c.join(ctx, client, name); err != nil {
			return fmt.Errorf("join node %s: %w", name, err)
		}
	}
	if d == nil {
		d = &Daemon{Kind: kindNode, Name: name, BootID: newBootID()}
		c.Daemons = append(c.Daemons, d)
	}
	d.Args = c.daemonArgs(d)
	if node.Features != "" {
		d.Args = append(d.Args, "--conf", "Feature="+node.Features)
	}
	if err := errors.Join(c.stop([]*Daemon{d}, 3*time.Second), os.RemoveAll(c.path("dev", name))); err != nil {
		return err
	}
	if err := errors.Join(c.writeDeclaration(*machine, "", false), c.writeHosts(), c.save()); err != nil {
		return err
	}
	return c.Start(ctx, target)
}

// define validates the node's options and returns its hardware.
func (n DynamicNode) define(name string) (*partition.Node, error) {
	size := Options{CPUs: n.CPUs, MemoryMB: n.MemoryMB}
	if err := size.setDefaults(); err != nil {
		return nil, err
	}
	definer, err := conf.NewNodeDefiner("")
	if err != nil {
		return nil, err
	}
	if err := conf.CheckNodeName(name); err != nil {
		return nil, err
	}
	nodes, err := definer.Create([]conf.NodeParameter{
		{Name: "NodeName", Value: name},
		{Name: "CPUs", Value: strconv.Itoa(size.CPUs)},
		{Name: "RealMemory", Value: strconv.FormatUint(size.MemoryMB, 10)},
		{Name: "Gres", Value: strings.Join(n.GRES, ",")},
		{Name: "Features", Value: n.Features},
	})
	if err != nil {
		return nil, err
	}
	return &nodes[0], nil
}

// join obtains a node's certificate as muster join does, with a dynamic token for its name.
func (c *Cluster) join(ctx context.Context, client *api.Client, name string) error {
	var created api.TokenReply
	tokenRequest := &api.TokenRequest{Verb: "create", Role: string(identity.Compute), Names: name, Uses: 1, Dynamic: true, Lifetime: 60}
	if err := api.MethodTokens.Invoke(client, tokenRequest, &created); err != nil {
		return err
	}
	token, err := identity.ParseToken(created.Token)
	if err != nil {
		return err
	}
	key, request, err := identity.NewCertificateRequest()
	if err != nil {
		return err
	}
	leader, _, err := c.find("ctld/leader")
	if err != nil {
		return err
	}
	joinRequest := api.JoinRequest{Name: name, Certificate: request, RequestID: make([]byte, 16)}
	rand.Read(joinRequest.RequestID) // never fails
	reply, authority, err := rpc.Join(ctx, token, loopback(leader.Port), joinRequest)
	if err != nil {
		return err
	}
	home := c.path(kindNode, name)
	if err := os.MkdirAll(filepath.Join(home, "data"), 0o711); err != nil {
		return err
	}
	return identity.Write(filepath.Join(home, "certs"), authority, reply.Certificate, key)
}

// addCreatedNode sets up the daemon of a target that names a node from scontrol create. For any other
// target it returns notFound.
func (c *Cluster) addCreatedNode(target string, notFound error) (*Daemon, error) {
	kind, name, _ := strings.Cut(target, "/")
	client := api.New(c.LoginSocket())
	defer client.Close()
	var list api.NodeList
	err := api.MethodNodes.Invoke(client, &api.NodeQuery{Names: []string{name}}, &list)
	isNodeTarget := kind == "node" || kind == kindNode
	if err != nil || !isNodeTarget || len(list.Nodes) != 1 || list.Nodes[0].Flags&api.NodeDynamic == 0 {
		return nil, notFound
	}
	record := &list.Nodes[0]
	simulated := DynamicNode{CPUs: int(record.Shape.CPUs), MemoryMB: record.Shape.MemoryMB}
	for _, item := range record.GRES {
		simulated.GRES = append(simulated.GRES, item.String())
	}
	machine, err := simulated.define(name)
	if err != nil {
		return nil, err
	}
	ca, err := identity.LoadAuthority(c.AuthorityDir())
	if err != nil {
		return nil, err
	}
	d := &Daemon{Kind: kindNode, Name: name, BootID: newBootID(), Cloud: record.Flags&api.NodeCloud != 0}
	if err := c.prepareDaemon(d, ca); err != nil {
		return nil, err
	}
	c.Daemons = append(c.Daemons, d)
	return d, errors.Join(c.writeDeclaration(*machine, "", false), c.writeHosts())
}
