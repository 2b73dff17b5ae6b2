package identity

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// Validity of what an authority makes. A daemon gets a new certificate by joining
// again.
const (
	authorityYears = 30
	daemonYears    = 10
	clockSkew      = time.Hour // a host may lag this far behind and still accept
)

// Authority signs the certificates of one cluster.
type Authority struct {
	cluster string
	cert    *x509.Certificate
	key     *ecdsa.PrivateKey
}

// NewAuthority makes the authority of a new cluster. The name has letters,
// digits, '.', '_' and '-'.
func NewAuthority(cluster string, now time.Time) (*Authority, error) {
	if err := (Peer{Cluster: cluster, Role: Controller, Name: "x"}).check(); err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("key of the authority: %w", err)
	}
	template, err := newTemplate(pkix.Name{Organization: []string{cluster}, CommonName: cluster + " authority"}, now, authorityYears)
	if err != nil {
		return nil, err
	}
	template.IsCA = true
	template.BasicConstraintsValid = true
	template.MaxPathLenZero = true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("certificate of the authority: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	return &Authority{cluster: cluster, cert: cert, key: key}, err
}

// LoadAuthority reads ca.pem and ca-key.pem of a directory.
func LoadAuthority(dir string) (*Authority, error) {
	if err := private(filepath.Join(dir, fileCAKey)); err != nil {
		return nil, err
	}
	der, err := readPEM(filepath.Join(dir, fileCA), "CERTIFICATE")
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, fileCA), err)
	}
	der, err = readPEM(filepath.Join(dir, fileCAKey), "EC PRIVATE KEY")
	if err != nil {
		return nil, err
	}
	key, err := x509.ParseECPrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, fileCAKey), err)
	}
	if !key.PublicKey.Equal(cert.PublicKey) || len(cert.Subject.Organization) != 1 {
		return nil, fmt.Errorf("%s: key and certificate of the authority do not belong together", dir)
	}
	return &Authority{cluster: cert.Subject.Organization[0], cert: cert, key: key}, nil
}

// Cluster is the name of the cluster.
func (a *Authority) Cluster() string { return a.cluster }

// Save writes ca.pem and ca-key.pem into a directory of a controller.
func (a *Authority) Save(dir string) error {
	der, err := x509.MarshalECPrivateKey(a.key)
	if err != nil {
		return err
	}
	return errors.Join(
		writePEM(filepath.Join(dir, fileCA), "CERTIFICATE", a.cert.Raw, 0o644),
		writePEM(filepath.Join(dir, fileCAKey), "EC PRIVATE KEY", der, 0o600))
}

// Issue makes a key and a certificate for a daemon and writes ca.pem, cert.pem
// and key.pem into dir, which it makes if need be.
func (a *Authority) Issue(dir string, role Role, name string, now time.Time) error {
	key, request, err := NewRequest()
	if err != nil {
		return err
	}
	cert, err := a.Certify(request, role, name, now)
	if err != nil {
		return err
	}
	return Write(dir, a.cert.Raw, cert, key)
}

// NewRequest makes a key and the request to certify it (PKCS #10, DER). Whom the
// certificate is for is not in it: that is the authority's to say.
func NewRequest() (*ecdsa.PrivateKey, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("key of a daemon: %w", err)
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	return key, request, err
}

// Certify makes the certificate (DER) of a daemon whose key is in a request.
func (a *Authority) Certify(request []byte, role Role, name string, now time.Time) ([]byte, error) {
	peer := Peer{Cluster: a.cluster, Role: role, Name: name}
	if err := peer.check(); err != nil {
		return nil, err
	}
	csr, err := x509.ParseCertificateRequest(request)
	if err != nil {
		return nil, fmt.Errorf("request of %s: %w", peer, err)
	}
	if err := csr.CheckSignature(); err != nil {
		return nil, fmt.Errorf("request of %s: it does not hold the key that it names: %w", peer, err)
	}
	if key, ok := csr.PublicKey.(*ecdsa.PublicKey); !ok || key.Curve != elliptic.P256() {
		return nil, fmt.Errorf("request of %s: want a key of the curve P-256", peer)
	}
	subject := pkix.Name{Organization: []string{a.cluster}, OrganizationalUnit: []string{string(role)}, CommonName: name,
		SerialNumber: strconv.FormatInt(now.UnixMilli(), 10)}
	template, err := newTemplate(subject, now, daemonYears)
	if err != nil {
		return nil, err
	}
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.URIs = []*url.URL{peer.uri()}
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if role == Controller {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, a.cert, csr.PublicKey, a.key)
	if err != nil {
		return nil, fmt.Errorf("certificate of %s: %w", peer, err)
	}
	return cert, nil
}

// Certificate is the authority's own certificate (DER).
func (a *Authority) Certificate() []byte { return a.cert.Raw }

// IssuedAt is when a certificate was made, in milliseconds since 1970: what
// revocation goes by. It is 0 for one that does not say.
func IssuedAt(c *x509.Certificate) int64 {
	ms, err := strconv.ParseInt(c.Subject.SerialNumber, 10, 64)
	if err != nil {
		return 0
	}
	return ms
}

// Write puts the files of a daemon's certificate into dir, which it makes if need
// be. Each is written aside and renamed, the certificate last, so that a daemon that
// starts meanwhile finds the old ones or the new ones, or says what does not fit.
func Write(dir string, authority, cert []byte, key *ecdsa.PrivateKey) error {
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return err
	}
	// A controller that is not root has to pass through the directories above.
	if err := errors.Join(os.MkdirAll(filepath.Dir(filepath.Clean(dir)), 0o755), os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	return errors.Join(
		writePEM(filepath.Join(dir, fileCA), "CERTIFICATE", authority, 0o644),
		writePEM(filepath.Join(dir, fileKey), "EC PRIVATE KEY", der, 0o600),
		writePEM(filepath.Join(dir, fileCert), "CERTIFICATE", cert, 0o644))
}

func newTemplate(subject pkix.Name, now time.Time, years int) (*x509.Certificate, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return nil, fmt.Errorf("serial number: %w", err)
	}
	return &x509.Certificate{
		SerialNumber: serial, Subject: subject,
		NotBefore: now.Add(-clockSkew), NotAfter: now.AddDate(years, 0, 0),
	}, nil
}

func writePEM(path, kind string, der []byte, mode os.FileMode) error {
	return writeFile(path, mode, func(f *os.File) error { return pem.Encode(f, &pem.Block{Type: kind, Bytes: der}) })
}

// writeFile writes a file aside and renames it.
func writeFile(path string, mode os.FileMode, write func(*os.File) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	err = errors.Join(f.Chmod(mode), write(f), f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

func readPEM(path, kind string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil || block.Type != kind {
		return nil, fmt.Errorf("%s: no %s in it", path, kind)
	}
	return block.Bytes, nil
}
