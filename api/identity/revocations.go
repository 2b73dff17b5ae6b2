package identity

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"muster/internal/atomicfile"
)

// fileRevoked is the revocation list in a certificate directory. Each line holds a daemon's role,
// its name and Revocation.Through. It is stored on disk because a host needs it at startup, before
// it has heard from a controller.
const fileRevoked = "revoked"

// Revocation revokes all certificates issued to one daemon up to a point in time.
type Revocation struct {
	Role    Role
	Name    string
	Through int64 // latest revoked IssuedAt, in Unix milliseconds
}

// revocations is the revocation list of a host that has no copy of the replicated state.
type revocations struct {
	dir  string
	mu   sync.Mutex
	list map[string]int64 // Revocation.Through by revocationKey
}

func revocationKey(role Role, name string) string { return string(role) + " " + name }

// readRevocations reads the revocation list in dir. It returns nil if there is none.
func readRevocations(dir string) (map[string]int64, error) {
	path := filepath.Join(dir, fileRevoked)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	list := map[string]int64{}
	for line := range strings.Lines(string(text)) {
		var role Role
		var name string
		var through int64
		if _, err := fmt.Sscanf(line, "%s %s %d", &role, &name, &through); err != nil {
			return nil, fmt.Errorf("%s: invalid revocation %q: delete the file; a controller will send the list again", path, line)
		}
		list[revocationKey(role, name)] = through
	}
	return list, nil
}

// AddRevocations adds to the list of revoked certificates and saves the list so that it survives a
// restart. If saving fails, it returns an error but the revocations still take effect.
func (i *Identity) AddRevocations(added []Revocation) error {
	r := &i.revocations
	r.mu.Lock()
	defer r.mu.Unlock()
	list := maps.Clone(r.list)
	changed := false
	if list == nil {
		list = map[string]int64{}
	}
	for _, x := range added {
		if CheckName(x.Name) != nil { // no certificate has it, and it could not be read back
			continue
		}
		key := revocationKey(x.Role, x.Name)
		if through, known := list[key]; !known || through < x.Through {
			list[key] = x.Through
			changed = true
		}
	}
	if !changed {
		return nil
	}
	i.enforceRevocations(list)
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(list)) {
		fmt.Fprintf(&text, "%s %d\n", key, list[key])
	}
	return atomicfile.WriteDurably(filepath.Join(r.dir, fileRevoked), []byte(text.String()), 0o644)
}

// enforceRevocations makes list the active revocation list. The caller must not modify it
// afterward.
func (i *Identity) enforceRevocations(list map[string]int64) {
	i.revocations.list = list
	i.SetRevocationCheck(func(peer Peer, issuedMS int64) bool {
		through, ok := list[revocationKey(peer.Role, peer.Name)]
		return ok && issuedMS <= through
	})
}

// CheckRevocation returns an error wrapping ErrRefused if the certificate issued to peer at
// issuedMS (see IssuedAt) has been revoked. Use it to recheck established connections.
func (i *Identity) CheckRevocation(peer Peer, issuedMS int64) error {
	if revoked := i.isRevoked.Load(); revoked != nil && (*revoked)(peer, issuedMS) {
		return fmt.Errorf("%w: the certificate of %s is revoked; the host must join again with muster join --renew", ErrRefused, peer)
	}
	return nil
}
