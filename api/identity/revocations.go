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
)

// fileRevoked is in a certificate directory: a line for each daemon whose certificates no
// longer count, with its role, its name and up to when, in milliseconds since 1970. A
// host needs it from its start on, before a controller has told it anything.
const fileRevoked = "revoked"

// Revocation refuses the certificates of a daemon that were made up to a moment.
type Revocation struct {
	Role    Role
	Name    string
	Through int64 // IssuedAt of the last that is refused
}

// revocations are what a host without the state knows.
type revocations struct {
	dir  string
	mu   sync.Mutex
	list map[string]int64 // through, by role and name
}

func revocationKey(role Role, name string) string { return string(role) + " " + name }

// readRevocations reads the file of a directory; there may be none.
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
			return nil, fmt.Errorf("%s: %q is no revocation: delete the file, and a controller tells them anew", path, line)
		}
		list[revocationKey(role, name)] = through
	}
	return list, nil
}

// Refuse has certificates refused from now on, in addition to those that are, also after
// the daemon was started again. An error says that the last is not so.
func (i *Identity) Refuse(more []Revocation) error {
	r := &i.told
	r.mu.Lock()
	defer r.mu.Unlock()
	list := maps.Clone(r.list)
	changed := false
	if list == nil {
		list = map[string]int64{}
	}
	for _, x := range more {
		key := revocationKey(x.Role, x.Name)
		if through, known := list[key]; !known || through < x.Through {
			list[key] = x.Through
			changed = true
		}
	}
	if !changed {
		return nil
	}
	i.refuse(list)
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(list)) {
		fmt.Fprintf(&text, "%s %d\n", key, list[key])
	}
	return writeFile(filepath.Join(r.dir, fileRevoked), 0o644, func(f *os.File) error {
		_, err := f.WriteString(text.String())
		return err
	})
}

// refuse puts a list in force, which must not be changed after.
func (i *Identity) refuse(list map[string]int64) {
	i.told.list = list
	i.Revoke(func(who Peer, issuedMS int64) bool {
		through, ok := list[revocationKey(who.Role, who.Name)]
		return ok && issuedMS <= through
	})
}

// Trusts tells whether a certificate that was let in before still counts, given whom it
// speaks for and when it was made (IssuedAt).
func (i *Identity) Trusts(who Peer, issuedMS int64) error {
	if revoked := i.revoked.Load(); revoked != nil && (*revoked)(who, issuedMS) {
		return fmt.Errorf("%w: the certificate of %s is revoked; it has to join again", ErrRefused, who)
	}
	return nil
}
