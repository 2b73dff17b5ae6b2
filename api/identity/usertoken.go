package identity

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// User is the user that a user token authenticates. It has no groups, because they can change while
// the token is valid.
type User struct {
	UID  uint32 `json:"uid"`
	Name string `json:"sun"` // the claim name in Slurm's tokens (jwt.html)
	// Origin lists the credentials whose revocation ends the token.
	Origin []Credential `json:"origin"`
}

// Credential identifies a host's certificate or a user's token for revocation.
type Credential struct {
	Role   string `json:"role"`
	Name   string `json:"name"`
	Issued int64  `json:"iat_ms"` // Unix milliseconds
}

// userClaims is the payload of a user token.
type userClaims struct {
	User
	jwt.RegisteredClaims
}

// tokenSkew is the tolerated clock difference between controllers.
const tokenSkew = time.Minute

// IssueUserToken returns a JSON Web Token that authenticates as u for the given lifetime. It is signed with the CA's key,
// so it does not depend on any controller.
func (a *Authority) IssueUserToken(u User, now time.Time, lifetime time.Duration) (string, error) {
	return signUserToken(a.cluster, a.cert, a.key, u, now, lifetime)
}

// IssueUserToken is like Authority.IssueUserToken for a controller that lacks the CA's key. It signs with the controller's
// own key, so the token ends with that.
func (i *Identity) IssueUserToken(u User, now time.Time, lifetime time.Duration) (string, error) {
	return signUserToken(i.Cluster, i.pair.Leaf, i.pair.PrivateKey, u, now, lifetime)
}

// signUserToken embeds the signer's certificate (x5c, RFC 7515), so that any controller can verify the token without a
// shared secret.
func signUserToken(cluster string, signer *x509.Certificate, key crypto.PrivateKey, u User, now time.Time, lifetime time.Duration) (string, error) {
	t := jwt.NewWithClaims(jwt.SigningMethodES256, userClaims{u, jwt.RegisteredClaims{
		Issuer: cluster, IssuedAt: jwt.NewNumericDate(now), ExpiresAt: jwt.NewNumericDate(now.Add(lifetime)),
	}})
	t.Header["x5c"] = []string{base64.StdEncoding.EncodeToString(signer.Raw)}
	text, err := t.SignedString(key)
	if err != nil {
		return "", fmt.Errorf("sign user token: %w", err)
	}
	return text, nil
}

// VerifyUserToken verifies a token issued by any controller of this cluster. The caller must
// check whether the origin of the returned user is revoked.
func (i *Identity) VerifyUserToken(text string, now time.Time) (User, error) {
	var c userClaims
	_, err := jwt.ParseWithClaims(text, &c, i.tokenSigningKey, jwt.WithValidMethods([]string{jwt.SigningMethodES256.Alg()}),
		jwt.WithIssuer(i.Cluster), jwt.WithExpirationRequired(), jwt.WithIssuedAt(), jwt.WithLeeway(tokenSkew),
		jwt.WithTimeFunc(func() time.Time { return now }))
	if err != nil {
		return User{}, fmt.Errorf("%w: user token: %v", ErrRefused, err)
	}
	if len(c.Origin) == 0 {
		return User{}, fmt.Errorf("%w: user token has no origin", ErrRefused)
	}
	return c.User, nil
}

// tokenSigningKey returns the public key of the certificate embedded in t, if that is the CA's or a controller's.
func (i *Identity) tokenSigningKey(t *jwt.Token) (any, error) {
	chain, _ := t.Header["x5c"].([]any)
	if len(chain) != 1 {
		return nil, errors.New("x5c header must contain exactly one certificate")
	}
	text, _ := chain[0].(string)
	der, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	if !leaf.Equal(i.authority) {
		if err := i.verifyCertificate(leaf, x509.ExtKeyUsageServerAuth, []Role{Controller}); err != nil {
			return nil, err
		}
	}
	key, ok := leaf.PublicKey.(*ecdsa.PublicKey)
	if !ok {
		return nil, errors.New("x5c certificate does not have an ECDSA key")
	}
	return key, nil
}
