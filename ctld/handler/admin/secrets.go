package admin

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/partition"
	"muster/state"
)

// SecretChanges returns the commands that make the secrets in set the current ones. It fails if one of them is invalid,
// replaced or revoked.
func SecretChanges(core service.Core, set *api.SecretSet) ([]*state.ChangeTrust, error) {
	trust := currentTrust(core, core.Snapshot())
	fingerprint := core.Authority().Fingerprint()
	var changes []*state.ChangeTrust
	for _, s := range set.Secrets {
		switch {
		case !bytes.Equal(set.Authority, fingerprint[:]):
			return nil, api.Invalid("these secrets belong to another cluster or CA; use this cluster's, or run muster secrets generate --ca /etc/muster/certs with a new directory")
		case !slices.Contains([]string{roleController, roleCompute, roleLogin}, s.Role), s.ID == 0, s.Serial == 0, len(s.Hash) != sha256.Size:
			return nil, api.Invalid(fmt.Sprintf("the secret for role %.32q is invalid; use a file from muster secrets generate", s.Role))
		case trust.Token(s.ID).RejectReason(s.Hash, core.Now()) == "":
			continue
		}
		// It has no origin, so that it outlasts the controller on which it was applied.
		secret := &state.JoinToken{ID: s.ID, Hash: s.Hash, Role: s.Role, Serial: s.Serial}
		if err := trust.CheckNewSecret(secret); err != nil {
			return nil, api.Invalid(err.Error())
		}
		changes = append(changes, &state.ChangeTrust{Create: secret, Authority: core.Authority().ID()})
	}
	return changes, nil
}

func applySecrets(ctx context.Context, core service.Core, r *service.Request, req *api.TokenRequest) (*api.TokenReply, error) {
	if !canReadAuthorityKey(r) {
		return nil, api.Denied("the controller secret grants the CA key, so only root on a controller host may apply secrets")
	}
	changes, err := SecretChanges(core, &req.Secrets)
	if err != nil {
		return nil, err
	}
	reply := new(api.TokenReply)
	for _, c := range changes {
		reply.Tokens = append(reply.Tokens, tokenRecord(c.Create))
		if req.DryRun {
			continue
		}
		if _, err := commitAgain(ctx, core, r, c, "muster secrets apply"); err != nil {
			return nil, err
		}
	}
	return reply, nil
}

// checkSecretHost returns an error unless cluster.toml declares the host, and no daemon with its role and name is connected.
func checkSecretHost(ctx context.Context, core service.Core, role, name string) error {
	file, err := activeFile(core.Snapshot())
	if err != nil {
		return err
	}
	var place string
	var isDeclared bool
	switch role {
	case roleController:
		place = "a [[controller]] table"
		_, isDeclared = file.Controller(name)
	case roleCompute:
		place = "a [[node]] table"
		_, isDeclared = file.Node(name)
	case roleLogin:
		place = "login_hosts under [access]"
		names, _ := hostlist.Expand(file.Cluster.Access.LoginHosts) // validated when it was stored
		isDeclared = slices.Contains(names, name)
	}
	if !isDeclared {
		return api.Invalid(fmt.Sprintf("a secret admits only the hosts that cluster.toml declares; add %q to %s, and run muster conf apply", name, place))
	}
	isNewLeader := core.TimeAsLeader() < reconnectTime
	if isConnected(ctx, core, role, name) {
		return api.Errorf(api.ErrState, "%s host %s is responding; stop it, or choose another name", role, name)
	}
	if isNewLeader && currentTrust(core, core.Snapshot()).Host(role, name) != nil {
		return api.Errorf(api.ErrState, "the leader has just started, and the earlier %s host %s may still reconnect", role, name)
	}
	return nil
}

// reconnectTime is how long running daemons may take to find a new leader.
const reconnectTime = 5 * time.Second

// pingTimeout is how long a node has to show that it is running.
const pingTimeout = 2 * time.Second

func isConnected(ctx context.Context, core service.Core, role, name string) bool {
	switch role {
	case roleController:
		member, _ := findMember(core.Controllers(), name)
		return member.Up
	case roleLogin:
		return slices.ContainsFunc(core.Builds(ctx), func(d api.DaemonBuild) bool { return d.Kind == api.DaemonAgent && d.Name == name })
	}
	n := core.Snapshot().NodeByName(name)
	if n == nil || n.BootID == "" || n.IsOff() || n.Flags&partition.NodeNotResponding != 0 {
		return false
	}
	// The state does not show whether a node that is set down still runs.
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	_, err := core.SendCommand(ctx, name, &pb.NodeCommand{Command: &pb.NodeCommand_Ping{Ping: &pb.Empty{}}})
	return err == nil
}
