package identity

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"muster/internal/atomicfile"
	"muster/internal/sharedpath"
)

// Certificate validity periods. muster join --renew replaces a daemon's certificate.
const (
	authorityYears = 30
	daemonYears    = 10
	clockSkew      = time.Hour // backdating of certificates, for hosts whose clock is behind
)

// Authority is a cluster's certificate authority (CA).
type Authority struct {
	cluster string
	cert    *x509.Certificate
	key     *ecdsa.PrivateKey
}

// NewAuthority creates the CA of a new cluster. The cluster name may contain letters, digits, '.',
// '_' and '-'.
func NewAuthority(cluster string, now time.Time) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate CA key: %w", err)
	}
	return selfSign(cluster, key, now)
}

// WithNewID returns a CA with a's key and name, and a new cluster ID. Join tokens fit both, because they pin only the
// key. Neither accepts the other's certificates, because the ID is part of the issuer's name.
func (a *Authority) WithNewID(now time.Time) (*Authority, error) {
	return selfSign(a.cluster, a.key, now)
}

func selfSign(cluster string, key *ecdsa.PrivateKey, now time.Time) (*Authority, error) {
	if err := CheckName(cluster); err != nil {
		return nil, fmt.Errorf("cluster %w", err)
	}
	subject := pkix.Name{Organization: []string{cluster}, CommonName: cluster + " authority", SerialNumber: rand.Text()}
	template, err := newTemplate(subject, now, authorityYears)
	if err != nil {
		return nil, err
	}
	template.IsCA = true
	template.BasicConstraintsValid = true
	template.MaxPathLenZero = true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create CA certificate: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	return &Authority{cluster: cluster, cert: cert, key: key}, err
}

// LoadAuthority reads a CA from ca.pem and ca-key.pem in dir.
func LoadAuthority(dir string) (*Authority, error) {
	if err := checkKeyPermissions(filepath.Join(dir, fileCAKey)); err != nil {
		return nil, err
	}
	cert, err := readPEM(filepath.Join(dir, fileCA), "CERTIFICATE")
	if err != nil {
		return nil, err
	}
	key, err := readPEM(filepath.Join(dir, fileCAKey), "EC PRIVATE KEY")
	if err != nil {
		return nil, err
	}
	a, err := ParseAuthority(cert, key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return a, nil
}

// ParseAuthority returns the CA with the given certificate and private key, both in DER form.
func ParseAuthority(certDER, keyDER []byte) (*Authority, error) {
	cert, err := x509.ParseCertificate(certDER)
	if err != nil {
		return nil, fmt.Errorf("parse CA certificate: %w", err)
	}
	key, err := x509.ParseECPrivateKey(keyDER)
	if err != nil {
		return nil, fmt.Errorf("parse CA key: %w", err)
	}
	if !key.PublicKey.Equal(cert.PublicKey) || len(cert.Subject.Organization) != 1 {
		return nil, errors.New("CA key does not match the CA certificate")
	}
	return &Authority{cluster: cert.Subject.Organization[0], cert: cert, key: key}, nil
}

// PrivateKey returns the CA's private key in DER form.
func (a *Authority) PrivateKey() ([]byte, error) { return x509.MarshalECPrivateKey(a.key) }

// Cluster returns the cluster's name.
func (a *Authority) Cluster() string { return a.cluster }

// Save writes ca.pem and ca-key.pem to dir, creating dir if necessary. Only controllers should hold
// these files together.
func (a *Authority) Save(dir string) error {
	der, err := a.PrivateKey()
	if err != nil {
		return err
	}
	if err := CreateDir(dir); err != nil {
		return err
	}
	return errors.Join(
		writePEM(filepath.Join(dir, fileCA), "CERTIFICATE", a.cert.Raw, 0o644),
		writePEM(filepath.Join(dir, fileCAKey), "EC PRIVATE KEY", der, 0o600))
}

// Issue generates a key and certificate for a daemon and writes ca.pem, cert.pem and key.pem to
// dir, creating dir if necessary.
func (a *Authority) Issue(dir string, role Role, name string, now time.Time, hosts ...string) error {
	key, request, err := NewCertificateRequest()
	if err != nil {
		return err
	}
	cert, err := a.Certify(request, role, name, now, hosts...)
	if err != nil {
		return err
	}
	return Write(dir, a.cert.Raw, cert, key)
}

// IssueInMemory is like Issue, but writes nothing.
func (a *Authority) IssueInMemory(role Role, name string, now time.Time) (*Identity, error) {
	key, request, err := NewCertificateRequest()
	if err != nil {
		return nil, err
	}
	der, err := a.Certify(request, role, name, now)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})
	return newIdentity(ca, tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, "")
}

// NewCertificateRequest generates a private key and a certificate request for it (PKCS #10, DER).
// The request has no subject; the CA assigns the role and name.
func NewCertificateRequest() (*ecdsa.PrivateKey, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate daemon key: %w", err)
	}
	request, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	return key, request, err
}

// Certify returns a DER certificate for the key in request, with the given role and name. A
// controller's certificate is also valid for HTTPS at its name, at localhost and at the given host names
// or IP addresses.
func (a *Authority) Certify(request []byte, role Role, name string, now time.Time, hosts ...string) ([]byte, error) {
	peer := Peer{Cluster: a.cluster, Role: role, Name: name}
	if err := peer.validate(); err != nil {
		return nil, err
	}
	csr, err := x509.ParseCertificateRequest(request)
	if err != nil {
		return nil, fmt.Errorf("parse certificate request from %s: %w", peer, err)
	}
	if err := csr.CheckSignature(); err != nil {
		return nil, fmt.Errorf("certificate request from %s has an invalid signature: %w", peer, err)
	}
	if key, ok := csr.PublicKey.(*ecdsa.PublicKey); !ok || key.Curve != elliptic.P256() {
		return nil, fmt.Errorf("certificate request from %s: want an ECDSA P-256 key", peer)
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
		for _, host := range append([]string{name, "localhost", "127.0.0.1", "::1"}, hosts...) {
			if ip := net.ParseIP(host); ip != nil {
				template.IPAddresses = append(template.IPAddresses, ip)
			} else {
				template.DNSNames = append(template.DNSNames, host)
			}
		}
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, a.cert, csr.PublicKey, a.key)
	if err != nil {
		return nil, fmt.Errorf("create certificate for %s: %w", peer, err)
	}
	return cert, nil
}

// Certificate returns the CA certificate in DER form.
func (a *Authority) Certificate() []byte { return a.cert.Raw }

// IssuedAt returns when a certificate was issued, in Unix milliseconds, or 0 if the certificate
// does not record it. Revocations are compared against this time.
func IssuedAt(c *x509.Certificate) int64 {
	ms, err := strconv.ParseInt(c.Subject.SerialNumber, 10, 64)
	if err != nil {
		return 0
	}
	return ms
}

// Write stores a daemon's CA certificate, certificate and key in dir, creating dir if necessary.
// Each file is replaced atomically and the certificate last, so a daemon that starts concurrently
// sees the old set or the new set, or reports a mismatch.
func Write(dir string, authority, cert []byte, key *ecdsa.PrivateKey) error {
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return err
	}
	if err := CreateDir(dir); err != nil {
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
		return nil, fmt.Errorf("generate serial number: %w", err)
	}
	return &x509.Certificate{
		SerialNumber: serial, Subject: subject,
		NotBefore: now.Add(-clockSkew), NotAfter: now.AddDate(years, 0, 0),
	}, nil
}

func writePEM(path, kind string, der []byte, mode os.FileMode) error {
	text := pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
	return sharedpath.InParent(path, func(path string) error { return atomicfile.WriteDurably(path, text, mode) })
}

func readPEM(path, kind string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil || block.Type != kind {
		return nil, fmt.Errorf("%s contains no %s block", path, kind)
	}
	return block.Bytes, nil
}
