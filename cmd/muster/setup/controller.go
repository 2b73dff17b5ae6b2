package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strconv"

	"muster/api"
	"muster/api/identity"
	"muster/conf"
	"muster/internal/english"
)

// dataDir returns the data directory of this host's controller.
func (h *Host) dataDir(o *Options) string {
	local, _ := conf.Load(h.Layout.Config) // checkLocalConfig reports an invalid file
	return h.Layout.controllerData(cmp.Or(local, o.File), o.Name)
}

func (h *Host) bootstrapMarker(o *Options) string {
	return filepath.Join(h.dataDir(o), conf.BootstrapMarker)
}

// needsAdmission reports whether the controller has no data, and is not about to create the cluster.
func (h *Host) needsAdmission(o *Options) bool {
	return !exists(h.bootstrapMarker(o)) && !conf.HasControllerData(h.dataDir(o))
}

// checkControllerFiles returns an error if the host's files or o.File keep it from being a controller.
func (h *Host) checkControllerFiles(o *Options) error {
	if err := h.checkLocalConfig(o.Name); err != nil {
		return err
	}
	if identity.HasCertificate(h.Layout.Certs) && !h.mustMoveNode(identity.Controller) || o.Renew {
		return nil
	}
	if data := h.dataDir(o); conf.HasControllerData(data) {
		return fmt.Errorf("%s, but its certificates are not in %s; put them back or, if the other controllers have a quorum, move the data away", conf.DescribeControllerData(data), h.Layout.Certs)
	}
	if o.File == nil {
		return nil
	}
	self, ok := o.File.Controller(o.Name)
	switch {
	case !ok:
		return fmt.Errorf("the cluster file has no [[controller]] named %s; add it, or correct --name", o.Name)
	case conflicts(self, o):
		return fmt.Errorf("the cluster file has %s at %s; omit --address, --port and --http-port", o.Name, self.Endpoints()[0])
	}
	return checkControllerUser(o.File)
}

// checkControllerUser returns an error if this host lacks the user as which file runs the controllers.
func checkControllerUser(file *conf.File) error {
	if file.User != "" && !userExists(file.User) {
		return api.Errorf(api.ErrInvalid, "the cluster file runs the controllers as user %s, which does not exist on this host; create the user or change the key", file.User)
	}
	return nil
}

// checkLocalConfig returns an error if the host has a cluster file with which the named controller
// could not start.
func (h *Host) checkLocalConfig(name string) error {
	const remedy = "move it away, and this command fetches the cluster's file"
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
	return checkControllerUser(file)
}

// startController starts a controller that has its certificate. Without data, it starts only after a quorum has made
// it a non-voter, and the leader promotes it only after it has caught up.
func (h *Host) startController(ctx context.Context, o *Options, s *settings, m member, restart identity.Role) (err error) {
	client := newControllerClient(m.id, s.Controllers)
	var active *conf.File // nil unless a quorum has confirmed that this controller is a member
	if h.needsAdmission(o) || !exists(h.Layout.Config) {
		restart = identity.Controller
		if active, err = h.awaitAdmission(ctx, client, o, s); err != nil {
			return err
		}
	} else if !exists(h.bootstrapMarker(o)) {
		// Removed controllers must stay down, because they could form a quorum of their own. If no leader responds,
		// the cluster may need this one to elect it.
		probe, cancel := context.WithTimeout(ctx, probeTimeout)
		active, err = h.enroll(probe, client, o)
		cancel()
		if errorKind(err) == api.ErrInvalid {
			return fmt.Errorf("%w\n%s", err, conf.DescribeControllerData(h.dataDir(o)))
		}
	}
	if err := h.startServices(ctx, *s, restart); err != nil {
		return err
	}
	if h.Services == nil {
		if active == nil || !isControllerRunning(ctx, m.id, active) { // whoever starts it runs this command again
			return nil
		}
	} else if err := h.awaitLeader(ctx, m); err != nil {
		return h.withLog(fmt.Errorf("the cluster does not respond: %w", err), ControllerUnit)
	}
	var voters []string
	err = h.keepTrying(ctx, maxPollBackoff, func() (err error) {
		voters, err = h.activate(ctx, client, o.Name)
		return classify(err)
	})
	if err != nil {
		return h.withLog(fmt.Errorf("controller %s has not caught up: %w; run this command again to keep waiting", o.Name, err), ControllerUnit)
	}
	h.printVoters(voters, m.id.Peer, active)
	return nil
}

// isControllerRunning reports whether the controller with the identity id responds at its address in file.
func isControllerRunning(ctx context.Context, id *identity.Identity, file *conf.File) bool {
	self, _ := file.Controller(id.Name)
	return newControllerClient(id, self.Endpoints()).handshake(ctx) == nil
}

// activate has controllers promoted until the voters no longer change, because those that join together may choose the
// same partner. It returns the voters.
func (h *Host) activate(ctx context.Context, client *controllerClient, name string) ([]string, error) {
	var before []string
	for {
		var status api.PingReply
		if err := invoke(ctx, client, api.MethodPing, nil, &status); err != nil {
			return nil, err
		}
		var voters []string
		for _, c := range status.Controllers {
			if c.Voter {
				voters = append(voters, c.Name)
			}
		}
		if before != nil {
			if slices.Equal(before, voters) {
				return voters, nil
			}
			h.record("The voters are now " + english.List(voters) + ".")
		}
		before = voters
		if err := invoke(ctx, client, api.MethodControllers, &api.ControllersRequest{Verb: api.VerbActivate, Name: name}, &api.ChangeReply{}); err != nil {
			return nil, err
		}
	}
}

// awaitAdmission waits until a quorum has enrolled the controller, and writes the files that it needs to start. It
// returns the cluster's configuration.
func (h *Host) awaitAdmission(ctx context.Context, client *controllerClient, o *Options, s *settings) (*conf.File, error) {
	var file *conf.File
	err := h.keepTrying(ctx, maxPollBackoff, func() (err error) {
		file, err = h.enroll(ctx, client, o)
		if kind := errorKind(err); err == nil || kind != 0 && kind != api.ErrUnavailable {
			return classify(err)
		}
		return fmt.Errorf("%s is empty or %s is missing, and no quorum responds; %s; %s; to start a new cluster without its jobs, accounts and history, "+
			"move %s away, and run muster init or muster up --create:\n%w", h.dataDir(o), h.Layout.Config, quorumRemedy, restoreRemedy, filepath.Dir(h.Layout.Certs), err)
	})
	if err != nil {
		return nil, fmt.Errorf("add controller %s: %w", o.Name, err)
	}
	h.record("Added controller " + o.Name + ".")
	if !exists(h.Layout.Config) {
		if err := h.update(h.Layout.Config, []byte(file.Cluster.Source)); err != nil {
			return nil, err
		}
	}
	// Commands on this host must find its own controller even if the others fail before the agent has
	// learned the current members from them.
	self, _ := file.Controller(o.Name)
	s.Controllers = distinct(slices.Concat(s.Controllers, self.Endpoints()))
	if err := h.saveSettings(*s); err != nil {
		return nil, err
	}
	return file, writeMarker(filepath.Join(h.dataDir(o), conf.AdmissionMarker), nil)
}

// enroll makes the controller a non-voter, unless it is a member and has data. It returns the resulting configuration.
func (h *Host) enroll(ctx context.Context, client *controllerClient, o *Options) (*conf.File, error) {
	file, err := client.activeConfig(ctx)
	if err != nil {
		return nil, err
	}
	if declared, ok := file.Controller(o.Name); ok && conflicts(declared, o) {
		return nil, api.Errorf(api.ErrInvalid, "the cluster's configuration has %s at %s; omit --address, --port and --http-port", o.Name, declared.Endpoints()[0])
	}
	local, _ := conf.Load(h.Layout.Config) // the daemon reads that one, if it exists
	if err := checkControllerUser(cmp.Or(local, file)); err != nil {
		return nil, err
	}
	port := cmp.Or(o.Port, file.Controllers[0].Port)
	request := &api.ControllersRequest{
		Verb:     api.VerbEnroll,
		Name:     o.Name,
		Address:  net.JoinHostPort(cmp.Or(o.Address, o.Name), strconv.Itoa(int(port))),
		HTTPPort: o.HTTPPort,
		HasData:  conf.HasControllerData(h.Layout.controllerData(cmp.Or(local, file), o.Name)),
	}
	if err := invoke(ctx, client, api.MethodControllers, request, &api.ChangeReply{}); err != nil {
		return nil, err
	}
	return client.activeConfig(ctx)
}

// conflicts reports whether the options contradict a controller's table in the configuration.
func conflicts(declared conf.Daemon, o *Options) bool {
	otherAddress := o.Address != "" && !slices.Contains(declared.Addresses, o.Address)
	otherPort := o.Port != 0 && o.Port != declared.Port
	otherHTTPPort := o.HTTPPort != 0 && o.HTTPPort != declared.HTTPPort
	return otherAddress || otherPort || otherHTTPPort
}

// printVoters reports the role of the named controller and the failures that the cluster tolerates. active may be nil.
func (h *Host) printVoters(voters []string, self identity.Peer, active *conf.File) {
	name := self.Name
	if slices.Equal(voters, []string{name}) {
		h.printf("Cluster %s is running.", self.Cluster)
		return
	}
	if !slices.Contains(voters, name) && active != nil && !active.MayVote(name) {
		h.printf("Controller %s replicates the state but does not vote, because its table in cluster.toml has votes = false.", name)
		return
	}
	if !slices.Contains(voters, name) {
		h.printf("Controller %s replicates the state but does not vote yet, because the number of voters must be odd.", name)
		h.printf("Join one more controller, and both become voters.")
		return
	}
	h.printf("Controller %s has caught up. The voters are %s; the cluster tolerates %s.",
		name, english.List(voters), english.Count((len(voters)-1)/2, "controller failure"))
}
