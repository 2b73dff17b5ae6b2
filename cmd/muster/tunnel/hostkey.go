package tunnel

import (
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/crypto/ssh"

	"muster/internal/sharedpath"
)

// HostKey returns the key with which all of the user's jobs identify themselves to OpenSSH. The first call creates it.
func HostKey() (ed25519.PrivateKey, error) {
	home, err := os.UserHomeDir() // unlike XDG_CONFIG_HOME, it is the same in every kind of session
	if err != nil {
		return nil, fmt.Errorf("find the SSH host key: %w", err)
	}
	path := filepath.Join(home, ".config", "muster", "ssh_host_ed25519_key")
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		if err := createHostKey(path); err != nil {
			return nil, fmt.Errorf("create the SSH host key %s: %w", path, err)
		}
		text, err = os.ReadFile(path)
	}
	if err != nil {
		return nil, fmt.Errorf("read the SSH host key: %w", err)
	}
	parsed, _ := ssh.ParseRawPrivateKey(text)
	key, ok := parsed.(*ed25519.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("%s is not an Ed25519 key without a passphrase; remove it to get a new one", path)
	}
	return *key, nil
}

// createHostKey writes a new key, unless a concurrent connection has done so first.
func createHostKey(path string) error {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return err
	}
	block, err := ssh.MarshalPrivateKey(key, "muster ssh")
	if err != nil {
		return err
	}
	if err := sharedpath.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	file, err := os.CreateTemp(filepath.Dir(path), ".key")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	if err := errors.Join(pem.Encode(file, block), file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Link(file.Name(), path); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}
