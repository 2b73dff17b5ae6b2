package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strconv"

	"muster/api"
	"muster/api/identity"
	"muster/api/rpc"
	"muster/conf"
	"muster/internal/english"
)

// checkNoOtherCluster returns an error if the host has the data of a controller whose CA is not the
// token's, as after muster init on a host that should have joined. --renew skips the check, because a member
// that has missed the replacement of the CA looks the same.
func (h *Host) checkNoOtherCluster(o *JoinOptions) error {
	id, err := identity.Load(h.Layout.Certs)
	if o.Renew || err != nil || id.Role != identity.Controller || o.Token.SharesAuthority(id) {
		return nil // loadOwnIdentity reports a damaged certificate
	}
	file, _ := conf.Load(h.Layout.Config) // checkLocalConfig reports an invalid file
	data := h.Layout.controllerData(file, id.Name)
	if !hasData(data) {
		return nil
	}
	return fmt.Errorf("this host is a controller of another cluster, named %s; to discard that cluster, stop %s, move %s away, "+
		"and run this command again; the token was not used", id.Cluster, ControllerUnit.Name, english.List([]string{h.Layout.Certs, h.Layout.Config, data}))
}

// checkLocalConfig returns an error if the host has a cluster file with which the named controller
// could not start.
func (h *Host) checkLocalConfig(name string) error {
	const remedy = "move it away, and muster join fetches the cluster's file"
	file, err := conf.Load(h.Layout.Config)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w\n%s is not usable; %s", err, h.Layout.Config, remedy)
	}
	if _, ok := file.Controller(name); !ok {
		return fmt.Errorf("%s does not list controller %s; %s", h.Layout.Config, name, remedy)
	}
	return nil
}

// joinController adds a host with a controller's certificate to the Raft group. The controller
// starts as a non-voter, and the leader promotes it only after it has caught up.
func (h *Host) joinController(ctx context.Context, m member, s settings, o *JoinOptions, newCertificate identity.Role) error {
	client := &controllerClient{transport: rpc.NewTransport(m.id), addresses: s.Controllers}
	endpoints, err := h.enroll(ctx, client, o)
	if err != nil {
		return fmt.Errorf("add controller %s: %w", o.Name, err)
	}
	// Commands on this host must find its own controller even if the others fail before the agent has
	// learned the current members from them.
	s.Controllers = distinct(slices.Concat(s.Controllers, endpoints))
	if err := h.saveSettings(s); err != nil {
		return err
	}
	if _, err := h.startServices(ctx, s, newCertificate); err != nil {
		return err
	}
	if !h.managesServices() && !isListening(m.socket) {
		h.printf("Then run this command again, to let %s vote.", o.Name)
		return nil
	}
	var status api.PingReply
	err = keepTrying(ctx, maxPollBackoff, func() error {
		if err := invoke(ctx, client, api.MethodControllers, &api.ControllersRequest{Verb: api.VerbActivate, Name: o.Name}, &api.ChangeReply{}); err != nil {
			return classify(err)
		}
		status = api.PingReply{}
		return invoke(ctx, client, api.MethodPing, nil, &status)
	})
	if err != nil {
		return h.withLog(fmt.Errorf("controller %s has not caught up: %w; run this command again to keep waiting", o.Name, err), ControllerUnit)
	}
	if err := awaitLeader(ctx, m); err != nil {
		return h.withLog(fmt.Errorf("%s does not reach the cluster: %w", LoginUnit.Name, err), LoginUnit)
	}
	h.printVoters(&status, o.Name)
	return nil
}

// enroll adds the controller to the cluster as a non-voter, and writes the cluster file if the host
// has none. It returns the addresses of the controller.
func (h *Host) enroll(ctx context.Context, client *controllerClient, o *JoinOptions) ([]string, error) {
	file, err := client.activeConfig(ctx)
	if err != nil {
		return nil, err
	}
	declared, isDeclared := file.Controller(o.Name)
	if isDeclared && conflicts(declared, o) {
		return nil, fmt.Errorf("the cluster's configuration has it at %s; omit --address, --port and --http-port", declared.Endpoints()[0])
	}
	port := cmp.Or(o.Port, file.Controllers[0].Port)
	request := &api.ControllersRequest{
		Verb:     api.VerbEnroll,
		Name:     o.Name,
		Address:  net.JoinHostPort(cmp.Or(o.Address, o.Name), strconv.Itoa(int(port))),
		HTTPPort: o.HTTPPort,
		HasData:  hasData(h.Layout.controllerData(file, o.Name)),
	}
	err = keepTrying(ctx, maxPollBackoff, func() error { return classify(invoke(ctx, client, api.MethodControllers, request, &api.ChangeReply{})) })
	if err != nil {
		return nil, err
	}
	endpoints := []string{request.Address}
	if isDeclared {
		endpoints = declared.Endpoints()
	}
	if _, err := os.Lstat(h.Layout.Config); err == nil {
		return endpoints, nil
	}
	file, err = client.activeConfig(ctx)
	if err != nil {
		return nil, err
	}
	return endpoints, writePublic(h.Layout.Config, []byte(file.Cluster.Source))
}

// conflicts reports whether the options contradict a controller's table in the configuration.
func conflicts(declared conf.Daemon, o *JoinOptions) bool {
	otherAddress := o.Address != "" && !slices.Contains(declared.Addresses, o.Address)
	otherPort := o.Port != 0 && o.Port != declared.Port
	otherHTTPPort := o.HTTPPort != 0 && o.HTTPPort != declared.HTTPPort
	return otherAddress || otherPort || otherHTTPPort
}

// hasData reports whether a controller has ever run in the data directory dir.
func hasData(dir string) bool {
	entries, _ := os.ReadDir(dir) // a missing directory is empty
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() != conf.BootstrapMarker && e.Name() != "lost+found"
	})
}

// printVoters reports the role of the named controller and the failures that the cluster tolerates.
func (h *Host) printVoters(status *api.PingReply, name string) {
	var voters []string
	for _, c := range status.Controllers {
		if c.Voter {
			voters = append(voters, c.Name)
		}
	}
	if !slices.Contains(voters, name) {
		h.printf("Controller %s replicates the state but does not vote yet, because the number of voters must be odd.", name)
		h.printf("Join one more controller, and both become voters.")
		return
	}
	h.printf("Controller %s has caught up. The voters are %s; the cluster tolerates %s.",
		name, english.List(voters), english.Count((len(voters)-1)/2, "controller failure"))
}
