package setup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"muster/api/identity"
	"muster/internal/sharedpath"
)

func TestGenerateSecrets_RefusesPlantedAuthority(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("giving files away needs root")
	}
	// In a private directory, they are a colleague's files.
	for mode, want := range map[fs.FileMode]error{0o777 | fs.ModeSticky: sharedpath.ErrPlanted, 0o755: nil} {
		parent := t.TempDir()
		dir := filepath.Join(parent, "secrets")
		if _, err := GenerateSecrets(dir, "lab", nil, nil, time.Now()); err != nil {
			t.Fatal(err)
		}
		err := errors.Join(os.Chmod(parent, mode), os.Chown(dir, 4242, 4242), os.Chown(secretPath(dir, identity.Controller), 4242, 4242))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := GenerateSecrets(dir, "lab", nil, nil, time.Now()); !errors.Is(err, want) {
			t.Errorf("below a directory with mode %s: got %v, want %v", mode, err, want)
		}
		for _, role := range secretRoles {
			if err := os.Remove(secretPath(dir, role)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := GenerateSecrets(dir, "lab", nil, nil, time.Now()); !errors.Is(err, want) {
			t.Errorf("new secrets below a directory with mode %s: got %v, want %v", mode, err, want)
		}
	}
}
