package identity

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// signDomain is prepended to signed messages so that their signatures cannot be confused with
// those made by TLS.
const signDomain = "muster signed message\x00"

// Sign signs message with the daemon's key. It returns the signature and the daemon's DER
// certificate.
func (i *Identity) Sign(message []byte) (signature, certificate []byte, err error) {
	key, ok := i.pair.PrivateKey.(crypto.Signer)
	if !ok {
		return nil, nil, errors.New("the daemon's private key does not support signing")
	}
	sum := sha256.Sum256(append([]byte(signDomain), message...))
	signature, err = key.Sign(rand.Reader, sum[:], crypto.SHA256)
	if err != nil {
		return nil, nil, fmt.Errorf("sign message: %w", err)
	}
	return signature, i.pair.Leaf.Raw, nil
}

// Verify checks that message was signed by a daemon of this cluster that has one of the roles.
func (i *Identity) Verify(message, signature, certificate []byte, roles ...Role) error {
	leaf, err := i.verifySigner(certificate)
	if err != nil {
		return err
	}
	if err := i.authorize(leaf, roles); err != nil {
		return err
	}
	key, ok := leaf.PublicKey.(*ecdsa.PublicKey)
	sum := sha256.Sum256(append([]byte(signDomain), message...))
	if !ok || !ecdsa.VerifyASN1(key, sum[:], signature) {
		return fmt.Errorf("%w: signature does not match the message", ErrRefused)
	}
	return nil
}

// signerCacheTTL is how long a signer's verified certificate chain is cached. Caching pays off
// because the leader signs all step grants with the same certificate.
const signerCacheTTL = time.Minute

// cachedSigner is a signing certificate and the time at which its chain was verified.
type cachedSigner struct {
	leaf       *x509.Certificate
	verifiedAt time.Time
}

// matches reports whether the cache entry, which may be nil, holds certificate and is still
// valid at now.
func (s *cachedSigner) matches(certificate []byte, now time.Time) bool {
	if s == nil || !bytes.Equal(s.leaf.Raw, certificate) {
		return false
	}
	return now.Sub(s.verifiedAt) < signerCacheTTL && now.Before(s.leaf.NotAfter)
}

// verifySigner parses a DER certificate and checks that the cluster's CA issued it.
func (i *Identity) verifySigner(certificate []byte) (*x509.Certificate, error) {
	now := time.Now()
	if s := i.lastSigner.Load(); s.matches(certificate, now) {
		return s.leaf, nil
	}
	leaf, err := x509.ParseCertificate(certificate)
	if err != nil {
		return nil, fmt.Errorf("%w: parse signer's certificate: %v", ErrRefused, err)
	}
	if err := i.verifyChain(leaf, x509.ExtKeyUsageClientAuth); err != nil {
		return nil, err
	}
	i.lastSigner.Store(&cachedSigner{leaf, now})
	return leaf, nil
}
