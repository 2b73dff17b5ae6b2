package identity

import (
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"muster/internal/sharedpath"
)

// CreateDir creates a certificate directory if it does not exist.
func CreateDir(dir string) error {
	// A controller that does not run as root must be able to traverse the parent directories.
	if err := sharedpath.MkdirAll(filepath.Dir(filepath.Clean(dir)), 0o755); err != nil {
		return err
	}
	return sharedpath.MkdirAll(dir, 0o700)
}

// HasCertificate reports whether dir contains a daemon's certificate.
func HasCertificate(dir string) bool { return exists(filepath.Join(dir, fileCert)) }

// HasKey reports whether dir contains a daemon's private key.
func HasKey(dir string) bool { return exists(filepath.Join(dir, fileKey)) }

// HasAuthorityKey reports whether dir contains the private key of a CA.
func HasAuthorityKey(dir string) bool { return exists(filepath.Join(dir, fileCAKey)) }

// exists reports whether a file exists. It returns true if in doubt, so that an unreadable file is
// never overwritten.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// Archive copies the keys and certificates in dir to a new subdirectory, before they are replaced.
// It does nothing if dir contains no private key.
func Archive(dir string, now time.Time) error {
	if !HasKey(dir) && !HasAuthorityKey(dir) {
		return nil
	}
	// The controller's user may own dir, so root must not follow its symbolic links out of it.
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	archive := "replaced-" + now.UTC().Format("20060102T150405.000")
	if err := root.Mkdir(archive, 0o700); err != nil {
		return err
	}
	for _, name := range []string{fileCA, fileCAKey, fileCert, fileKey} {
		data, err := root.ReadFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		if err := root.WriteFile(filepath.Join(archive, name), data, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// ReadCertificate returns the daemon's certificate in dir, without verifying it.
func ReadCertificate(dir string) (*x509.Certificate, error) {
	der, err := readPEM(filepath.Join(dir, fileCert), "CERTIFICATE")
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// ReadPeer returns the daemon that the certificate in dir names, without verifying it.
func ReadPeer(dir string) (Peer, error) {
	cert, err := ReadCertificate(dir)
	if err != nil {
		return Peer{}, err
	}
	return PeerFromCertificate(cert)
}
