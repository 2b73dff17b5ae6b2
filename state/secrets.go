package state

import (
	"fmt"
	"slices"
	"time"

	"muster/partition"
)

// SecretSerial is the JoinToken.Serial of the latest secret of a role.
type SecretSerial struct {
	Role   string `wire:"1"`
	Serial uint64 `wire:"2"`
}

// CheckNewSecret returns an error unless secret is newer than all that its role has had.
func (t *Trust) CheckNewSecret(secret *JoinToken) error {
	if slices.ContainsFunc(t.Secrets, func(s SecretSerial) bool { return s.Role == secret.Role && s.Serial >= secret.Serial }) {
		return fmt.Errorf("this %s secret has been replaced or revoked; use the newer files, or run muster secrets generate --replace %[1]s", secret.Role)
	}
	return nil
}

// retireSecret deletes the secret that successor replaces. t.Tokens must be a private copy.
func (t *Trust) retireSecret(successor *JoinToken) error {
	if err := t.CheckNewSecret(successor); err != nil {
		return err
	}
	t.Tokens = slices.DeleteFunc(t.Tokens, func(old JoinToken) bool { return old.IsSecret() && old.Role == successor.Role })
	t.Secrets = slices.DeleteFunc(slices.Clone(t.Secrets), func(s SecretSerial) bool { return s.Role == successor.Role })
	t.Secrets = append(t.Secrets, SecretSerial{Role: successor.Role, Serial: successor.Serial})
	return nil
}

// firstStartTime is how long a host that has joined counts as running before its daemon has connected.
const firstStartTime = 30 * time.Second

// checkSecretUse fails if a secret would readmit a revoked host or, as far as the state shows, displace a running one.
// The leader also checks its connections.
func (s *Snapshot) checkSecretUse(trust *Trust, role string, use *TokenUse) Result {
	if at, found := trust.findRevocation(role, use.Name); found && trust.Revocations[at].RefusesSecret {
		return Result{Code: Invalid, Text: fmt.Sprintf("an administrator has revoked %s, so it needs a token that names it", use.Name)}
	}
	earlier := trust.Host(role, use.Name)
	isSameAddress := earlier != nil && earlier.Address == use.Address
	n := s.NodeByName(use.Name)
	hasStopped := earlier != nil && role == computeRole && n != nil && n.IsStopped() && n.LastSeen >= earlier.Certificate.Issued
	if earlier != nil && !isSameAddress && !hasStopped && s.now < earlier.Certificate.Issued.Add(firstStartTime) {
		return Result{Code: InUse, Text: fmt.Sprintf("another host has just joined as %s, from %s", use.Name, earlier.Address)}
	}
	switch {
	case role != computeRole || n == nil:
	case n.State == partition.NodeUp && !n.IsOff() && n.Flags&(partition.NodeNotResponding|partition.NodeRebootIssued) == 0:
		return Result{Code: InUse, Text: fmt.Sprintf("node %s is responding; stop it, or choose another name", n.Name)}
	case !isSameAddress:
		return s.checkJobsStopped(n, use.Address)
	}
	return Result{}
}

// checkJobsStopped fails if n has jobs that may still run although a new host at address takes its name. A fenced job
// ends only when its node returns, so an administrator can vouch for a silent one by setting it down.
func (s *Snapshot) checkJobsStopped(n *partition.Node, address string) Result {
	isDeclaredOff := n.State == partition.NodeDown && n.Flags&(partition.NodeLost|partition.NodeNotResponding) == partition.NodeNotResponding
	if isDeclaredOff || !s.hasStartedJobs(n) || slices.Contains(n.Address, address) {
		return Result{}
	}
	return Result{Code: InUse, Text: fmt.Sprintf("node %s has jobs, and had another address than %s; "+
		"wait for the fence of their partition or, if the earlier host is off, run `scontrol update nodename=%[1]s state=down reason=replaced`", n.Name, address)}
}
