package admin

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/conf"
	"muster/ctld/service"
	"muster/state"
)

// A controller token grants access to the CA key, so it is limited more strictly than other tokens.
const (
	maxControllerTokenLifetime = 24 * time.Hour
	maxControllerTokenUses     = 6
)

// maxCertificateHosts bounds the names and addresses that a controller may request for HTTPS.
const maxCertificateHosts = 32

// checkControllerToken returns an error unless the caller may create this controller token. The
// caller must already be able to read the CA key, so it must be root or the user that runs the
// controllers. Write requests from root are accepted only from controller hosts.
func checkControllerToken(r *service.Request, uses uint32, lifetime time.Duration) error {
	switch {
	case !canReadAuthorityKey(r):
		return api.Denied("a controller token grants the CA key, so only root on a controller host may create it")
	case uses == 0 || uses > maxControllerTokenUses:
		return api.Invalid(fmt.Sprintf("a controller token must have 1 to %d uses", maxControllerTokenUses))
	case lifetime > maxControllerTokenLifetime:
		return api.Invalid(fmt.Sprintf("the lifetime of a controller token must not exceed %s", maxControllerTokenLifetime))
	}
	return nil
}

func canReadAuthorityKey(r *service.Request) bool {
	isDaemonUser := r.Caller.Authority == api.AuthorityController && int(r.Caller.UID) == os.Geteuid()
	return r.Caller.UID == 0 || isDaemonUser
}

// controllerGrant holds the parts of a join that only a controller receives.
type controllerGrant struct {
	authorityKey []byte
	hosts        []string // names and addresses for which the certificate is valid in HTTPS
}

func newControllerGrant(core service.Core, req *api.JoinRequest) (controllerGrant, error) {
	if len(req.Hosts) > maxCertificateHosts {
		return controllerGrant{}, api.Invalid(fmt.Sprintf("a certificate is limited to %d host names", maxCertificateHosts))
	}
	file, err := activeFile(core.Snapshot())
	if err != nil {
		return controllerGrant{}, err
	}
	key, err := core.Authority().PrivateKey()
	if err != nil {
		return controllerGrant{}, api.Invalid("the leader cannot hand over the CA key: " + err.Error())
	}
	declared, _ := file.Controller(req.Name)
	return controllerGrant{authorityKey: key, hosts: slices.Concat(req.Hosts, declared.Addresses)}, nil
}

// enroll adds a joining controller to the configuration and, as a non-voter, to the Raft group. A
// voter that has lost its data is added again, so that it does not vote before it has caught up.
func enroll(ctx context.Context, core service.Core, r *service.Request, req *api.ControllersRequest) error {
	member, isMember := findMember(core.Controllers(), req.Name)
	lostData := isMember && member.Voter && !req.HasData
	switch {
	case !isMember && req.HasData:
		return api.Invalid(req.Name + " is not a member, but its data directory is not empty: it holds the jobs, accounts and history from when it was one; " +
			"if squeue and sacct show that the cluster has all that you need, stop muster-ctld and move the directory away")
	case lostData && member.Up:
		return api.Errorf(api.ErrState, "another controller named %s is running at %s; stop it, or choose another name with --name", req.Name, member.Address)
	}
	daemon, err := declareController(ctx, core, r, req)
	if err != nil {
		return err
	}
	if isMember && !lostData {
		return nil
	}
	if err := auditMember(ctx, core, r, req.Name, "add"); err != nil {
		return err
	}
	if lostData {
		if err := core.ChangeMember(ctx, service.MemberChange{Op: service.RemoveMember, Name: req.Name}); err != nil {
			return err
		}
	}
	return core.ChangeMember(ctx, service.MemberChange{Op: service.AddMember, Name: req.Name, Address: daemon.Endpoints()[0]})
}

// declareController returns the [[controller]] table of a joining controller, and first adds it to
// the configuration if it is missing.
func declareController(ctx context.Context, core service.Core, r *service.Request, req *api.ControllersRequest) (conf.Daemon, error) {
	snap := core.Snapshot()
	file, err := activeFile(snap)
	if err != nil {
		return conf.Daemon{}, err
	}
	if daemon, ok := file.Controller(req.Name); ok {
		return daemon, nil
	}
	host, portText, _ := net.SplitHostPort(req.Address)
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return conf.Daemon{}, api.Invalid(fmt.Sprintf("controller %s: %q is not a valid address; want host:port", req.Name, req.Address))
	}
	daemon := conf.Daemon{Name: req.Name, Addresses: []string{host}, Port: uint16(port), HTTPPort: req.HTTPPort}
	if daemon.HTTPPort == 0 {
		daemon.HTTPPort = file.Controllers[0].HTTPPort
	}
	return daemon, commitJoined(ctx, core, r, snap, append(file.JoinedControllers(), daemon), "muster join: add controller "+req.Name)
}

// forgetJoined deletes a removed controller from the configuration, if muster join added it.
func forgetJoined(ctx context.Context, core service.Core, r *service.Request, name string) error {
	snap := core.Snapshot()
	file, err := activeFile(snap)
	if err != nil {
		return err
	}
	joined := file.JoinedControllers()
	i := slices.IndexFunc(joined, func(d conf.Daemon) bool { return d.Name == name })
	if i < 0 {
		return nil
	}
	return commitJoined(ctx, core, r, snap, slices.Delete(joined, i, i+1), "muster controllers delete "+name)
}

// commitJoined commits snap's configuration with the given list of joined controllers.
func commitJoined(ctx context.Context, core service.Core, r *service.Request, snap *state.Snapshot, joined []conf.Daemon, commandLine string) error {
	next, err := conf.ParseUnder("cluster.toml", []byte(conf.WithJoinedControllers(snap.Cluster().Source, joined)), snap.Cluster().Defaults)
	if err != nil {
		return api.Invalid("cannot update the [[controller]] tables: " + err.Error())
	}
	cmd := &state.Configure{Cluster: next.Cluster, BaseSerial: snap.Configuration().Serial, ControllersOnly: true}
	envelope := r.NewAuditedEnvelope(core, cmd, commandLine)
	envelope.RequestID = r.DerivedID([]byte("configure"))
	result, err := r.Propose(ctx, core, envelope)
	if err != nil {
		return err
	}
	if result.Code != state.OK {
		return &api.Error{Kind: api.ErrState, Text: "cannot update the [[controller]] tables: " + result.Text}
	}
	return nil
}

// activate promotes an enrolled controller. An even number of voters tolerates no more failures
// than the next lower odd number, so controllers are promoted in pairs: the first of a pair remains
// a non-voter until the second has caught up.
func activate(ctx context.Context, core service.Core, r *service.Request, name string) error {
	// One list serves both decisions. In a second one the controller could be down, and would silently stay a non-voter.
	members := core.Controllers()
	self, _ := findMember(members, name)
	if !self.Up || self.Index == 0 {
		return api.Errorf(api.ErrState, "the leader has not reached controller %s at %s yet; check that the address resolves and its port is open", name, self.Address)
	}
	file, err := activeFile(core.Snapshot())
	if err != nil {
		return err
	}
	for _, candidate := range promotions(members, file, name) {
		if err := core.ChangeMember(ctx, service.MemberChange{Op: service.Promote, Name: candidate}); err != nil {
			return err
		}
		// Write the audit record after the promotion, because a lagging controller is rejected many
		// times first.
		if err := auditMember(ctx, core, r, candidate, "promote"); err != nil {
			return err
		}
	}
	return nil
}

// promotions returns the non-voters to promote, on behalf of the named controller, so that the
// number of voters is odd. Controllers that the administrator declared as non-voters are left out.
func promotions(members []service.Controller, file *conf.File, name string) []string {
	voters := 0
	var candidates []string
	for _, m := range members {
		switch {
		case m.Voter:
			voters++
		case !m.Up || m.Index == 0 || !file.MayVote(m.Name):
		case m.Name == name:
			candidates = slices.Insert(candidates, 0, m.Name)
		default:
			candidates = append(candidates, m.Name)
		}
	}
	needed := 1 + voters%2
	if len(candidates) < needed || needed == 2 && candidates[0] != name {
		return nil
	}
	return candidates[:needed]
}

// auditMember records a membership change made for muster join.
func auditMember(ctx context.Context, core service.Core, r *service.Request, name, verb string) error {
	part := accounting.AuditPart{Kind: accounting.AuditController}
	part.SetObjects(name, 1)
	part.AddChange("Member", "", verb)
	envelope := r.NewAuditedEnvelope(core, &state.AuditEvent{Parts: []accounting.AuditPart{part}}, "muster join: "+verb+" "+name)
	envelope.RequestID = r.DerivedID([]byte(verb + " " + name))
	result, err := r.Propose(ctx, core, envelope)
	if err != nil {
		return err
	}
	return service.ResultError(result)
}

func activeFile(snap *state.Snapshot) (*conf.File, error) {
	file, err := conf.ParseDaemons("the active configuration", []byte(snap.Cluster().Source))
	if err != nil {
		return nil, api.Errorf(api.ErrInternal, "%v", err)
	}
	return file, nil
}

func findMember(members []service.Controller, name string) (service.Controller, bool) {
	for _, m := range members {
		if m.Name == name {
			return m, true
		}
	}
	return service.Controller{}, false
}

func memberAddresses(core service.Core) []string {
	var addresses []string
	for _, m := range core.Controllers() {
		addresses = append(addresses, m.Address)
	}
	return addresses
}
