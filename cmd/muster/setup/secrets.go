package setup

import (
	"bytes"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/internal/atomicfile"
	"muster/internal/sharedpath"
	"muster/internal/textfile"
	"muster/internal/wire"
)

// secretRoles lists the roles that have a secret.
var secretRoles = []identity.Role{identity.Controller, identity.Compute, identity.Login}

// secretBlocks lists the PEM blocks that follow the token in controller.secret.
var secretBlocks = [...]string{"CERTIFICATE", "EC PRIVATE KEY", "MUSTER SECRET HASHES"}

// Secret is the content of a file ROLE.secret, whose first line is a join token.
type Secret struct {
	Token *identity.Token
	// Only a generated controller.secret has these.
	Authority *identity.Authority
	Set       api.SecretSet
}

func secretPath(dir string, role identity.Role) string {
	return filepath.Join(dir, string(role)+".secret")
}

// ReadSecret reads the secret of a role from a file.
func ReadSecret(path string, role identity.Role) (*Secret, error) {
	const remedy = "copy it from the directory that muster secrets generate has written"
	text, err := textfile.ReadFile(path, maxSecretBytes)
	if err != nil {
		return nil, fmt.Errorf("read the %s secret: %w; %s", role, err, remedy)
	}
	s, ok := parseSecret(text)
	if !ok {
		return nil, fmt.Errorf("%s is empty, damaged or not a secret; %s", path, remedy)
	}
	if s.Token.Role() != role {
		return nil, fmt.Errorf("%s is the %s secret, want the %s secret; %s", path, s.Token.Role(), role, remedy)
	}
	return s, nil
}

// warnReadableSecrets warns about secrets in dir, which may be "", that all users can read. That is no error, because
// container runtimes mount secrets that way.
func (h *Host) warnReadableSecrets(dir string) {
	if info, err := os.Stat(dir); err != nil || info.Mode()&0o001 == 0 {
		return
	}
	for _, role := range secretRoles {
		path := secretPath(dir, role)
		if info, err := os.Stat(path); err == nil && info.Mode()&0o004 != 0 {
			h.printf("Warning: all users can read %s, and join as a %s host with it; delete it after joining, or give it mode 0600.", path, role)
		}
	}
}

func parseSecret(text []byte) (s *Secret, ok bool) {
	line, rest, hasBlocks := bytes.Cut(bytes.TrimFunc(text, textfile.IsBlank), []byte("\n"))
	token, err := identity.ParseToken(string(line))
	s = &Secret{Token: token}
	if err != nil || !hasBlocks {
		return s, err == nil
	}
	var blocks [len(secretBlocks)]*pem.Block
	for i, kind := range secretBlocks {
		blocks[i], rest = pem.Decode(rest)
		if blocks[i] == nil || blocks[i].Type != kind {
			return nil, false
		}
	}
	s.Authority, err = identity.ParseAuthority(blocks[0].Bytes, blocks[1].Bytes)
	if err != nil || wire.Decode(blocks[2].Bytes, &s.Set) != nil {
		return nil, false
	}
	return s, len(s.Set.Secrets) == len(secretRoles) && s.lists(token)
}

// lists reports whether the controller secret s has the hash of token.
func (s *Secret) lists(token *identity.Token) bool {
	want := describeSecret(token, 0)
	isSameAuthority := token.Authority == s.Authority.Fingerprint() && bytes.Equal(token.Authority[:], s.Set.Authority)
	return isSameAuthority && slices.ContainsFunc(s.Set.Secrets, func(r api.SecretRecord) bool { return r.ID == want.ID && bytes.Equal(r.Hash, want.Hash) })
}

func describeSecret(token *identity.Token, serial uint64) api.SecretRecord {
	hash := identity.HashSecret(token.Secret[:])
	return api.SecretRecord{Role: string(token.Role()), ID: binary.BigEndian.Uint64(token.ID[:]), Hash: hash[:], Serial: serial}
}

func (s *Secret) write(path string) error {
	text := []byte(s.Token.String() + "\n")
	if s.Authority != nil {
		key, err := s.Authority.PrivateKey()
		if err != nil {
			return err
		}
		for i, data := range [][]byte{s.Authority.Certificate(), key, wire.Encode(nil, &s.Set)} {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: secretBlocks[i], Bytes: data})...)
		}
	}
	return sharedpath.InParent(path, func(path string) error { return atomicfile.WriteDurably(path, text, 0o600) })
}

// GenerateSecrets writes a cluster's secrets to dir, and returns the paths that it has written. If dir has secrets, it
// replaces only those of the given roles. ca is the CA of an existing cluster, or nil.
func GenerateSecrets(dir, cluster string, ca *identity.Authority, replace []identity.Role, now time.Time) ([]string, error) {
	for _, role := range replace {
		if !slices.Contains(secretRoles, role) {
			return nil, fmt.Errorf("--replace %q: want controller, compute or login", role)
		}
	}
	controller, err := ReadSecret(secretPath(dir, identity.Controller), identity.Controller)
	if errors.Is(err, fs.ErrNotExist) {
		replace = secretRoles
		controller, err = newControllerSecret(dir, cluster, ca, now)
	}
	switch {
	case err != nil:
		return nil, err
	case controller.Authority == nil, ca != nil && ca.Fingerprint() != controller.Authority.Fingerprint():
		return nil, fmt.Errorf("the controller secret in %s lacks the key of this CA; use another directory", dir)
	case controller.Authority.Cluster() != cluster:
		return nil, fmt.Errorf("the CA belongs to cluster %s, not to %s; correct --cluster, or use another directory", controller.Authority.Cluster(), cluster)
	}
	// Whoever has planted the directory or the controller secret can choose the key of the CA.
	for _, path := range []string{dir, secretPath(dir, identity.Controller)} {
		if place, err := sharedpath.ResolveDestination(path, false); errors.Is(err, sharedpath.ErrPlanted) {
			return nil, err
		} else if err == nil && place.IsPlanted() {
			return nil, place.Refusal()
		}
	}
	changed := []*Secret{controller}
	for i, role := range secretRoles {
		if !slices.Contains(replace, role) {
			if kept, err := ReadSecret(secretPath(dir, role), role); err != nil || !controller.lists(kept.Token) {
				return nil, fmt.Errorf("%s is missing or does not belong to controller.secret; put it back, or add --replace %s", secretPath(dir, role), role)
			}
			continue
		}
		token, err := controller.Authority.NewToken(role)
		if err != nil {
			return nil, err
		}
		// The time orders secrets whose predecessors' files were lost.
		controller.Set.Secrets[i] = describeSecret(token, max(controller.Set.Secrets[i].Serial+1, uint64(now.UnixMilli())))
		if role == identity.Controller {
			controller.Token = token
		} else {
			changed = append(changed, &Secret{Token: token})
		}
	}
	if len(replace) == 0 {
		return nil, nil
	}
	return writeSecrets(dir, changed)
}

func writeSecrets(dir string, secrets []*Secret) (paths []string, err error) {
	if err := identity.CreateDir(dir); err != nil {
		return nil, err
	}
	for _, s := range secrets {
		path := secretPath(dir, s.Token.Role())
		if err := s.write(path); err != nil {
			return nil, err
		}
		paths = append(paths, path)
	}
	return paths, nil
}

// newControllerSecret returns a secret without tokens, for a directory that must have no secrets yet.
func newControllerSecret(dir, cluster string, ca *identity.Authority, now time.Time) (_ *Secret, err error) {
	for _, role := range secretRoles {
		if exists(secretPath(dir, role)) {
			return nil, fmt.Errorf("%s has %s.secret but no controller.secret; put that back, or use another directory", dir, role)
		}
	}
	if ca == nil {
		ca, err = identity.NewAuthority(cluster, now)
		if err != nil {
			return nil, err
		}
	}
	fingerprint := ca.Fingerprint()
	return &Secret{Authority: ca, Set: api.SecretSet{Authority: fingerprint[:], Secrets: make([]api.SecretRecord, len(secretRoles))}}, nil
}

// exists reports whether a file exists, or may exist.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
