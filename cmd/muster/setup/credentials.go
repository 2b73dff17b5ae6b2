package setup

import (
	"context"
	"errors"
	"fmt"

	"muster/api"
	"muster/api/identity"
)

// Credentials is the source of the certificates that a host lacks: a SecretDir, a *JoinToken, or the new CA of Init.
type Credentials interface {
	// inspect runs first, even if no certificate is missing. It changes nothing.
	inspect(h *Host, o *Options) error
	// prepare returns the step that obtains the certificate of a role. It changes nothing.
	prepare(h *Host, o *Options, role identity.Role) (certify, error)
}

// certify obtains and saves a certificate, and adds the settings that the cluster sends to s.
type certify func(ctx context.Context, s *settings) error

// SecretDir is a directory with the files of muster secrets generate. Unlike other credentials, it can also replace a
// certificate that the controllers reject later.
type SecretDir string

func (d SecretDir) inspect(h *Host, o *Options) error {
	h.warnReadableSecrets(string(d))
	return h.checkSameAuthority(o, nil)
}

func (d SecretDir) prepare(h *Host, o *Options, role identity.Role) (certify, error) {
	secret, err := ReadSecret(secretPath(string(d), role), role)
	if err != nil {
		return nil, err
	}
	if err := checkTokenRole(o, secret.Token, role); err != nil {
		return nil, err
	}
	switch {
	case role != identity.Controller:
	case o.Create && secret.Authority == nil:
		return nil, errors.New("--create needs the whole controller.secret from muster secrets generate, but this one holds only a token")
	case o.File != nil && secret.Authority != nil && secret.Authority.Cluster() != o.File.Cluster.Name:
		return nil, fmt.Errorf("the secret belongs to cluster %s, but the file describes %s; correct --secrets or --conf", secret.Authority.Cluster(), o.File.Cluster.Name)
	}
	return func(ctx context.Context, s *settings) error {
		err := h.obtainCertificate(ctx, o, s, role, secret)
		if errors.Is(err, errAllEmpty) {
			return h.create(o, s, secret)
		}
		return err
	}, h.checkSameAuthority(o, secret.Token)
}

// JoinToken is a token of muster token create.
type JoinToken struct {
	Token *identity.Token                 // nil if it has not been read
	ask   func() (*identity.Token, error) // reads one for each role, if Token is nil
}

func (t *JoinToken) inspect(h *Host, o *Options) error { return h.checkSameAuthority(o, t.Token) }

func (t *JoinToken) prepare(h *Host, o *Options, role identity.Role) (_ certify, err error) {
	token := t.Token
	if token == nil {
		if token, err = t.ask(); err != nil {
			return nil, err
		}
	}
	if err := checkTokenRole(o, token, role); err != nil {
		return nil, err
	}
	return func(ctx context.Context, s *settings) error {
		err := h.obtainCertificate(ctx, o, s, role, &Secret{Token: token})
		// A token that lists no names cannot claim a controller's name, but a controller can create a token that does.
		if role == identity.Compute && h.isController(o.Name) && errorKind(err) == api.ErrDenied {
			return h.certifyOwnNode(ctx, o, s)
		}
		return err
	}, h.checkSameAuthority(o, token)
}

// newAuthority creates a cluster with a new CA. Its controller then admits the host's node.
type newAuthority struct{}

func (newAuthority) inspect(h *Host, o *Options) error { return h.checkSameAuthority(o, nil) }

func (newAuthority) prepare(h *Host, o *Options, role identity.Role) (certify, error) {
	if role == identity.Controller {
		return func(ctx context.Context, s *settings) error { return h.createAlone(ctx, o, s) }, nil
	}
	return func(ctx context.Context, s *settings) error { return h.certifyOwnNode(ctx, o, s) }, nil
}

// certifyOwnNode obtains the certificate with which a controller's host is a node too.
func (h *Host) certifyOwnNode(ctx context.Context, o *Options, s *settings) error {
	token, err := h.createOwnNodeToken(ctx, s.Controllers)
	if err != nil {
		return err
	}
	return h.obtainCertificate(ctx, o, s, identity.Compute, &Secret{Token: token})
}

func checkTokenRole(o *Options, token *identity.Token, role identity.Role) error {
	if token.Role() != role {
		return fmt.Errorf("this is a %s token; run this on a controller: %s", token.Role(), tokenCommand(role, o.Name))
	}
	return nil
}

// hasSecrets reports whether the credentials are a SecretDir.
func (o *Options) hasSecrets() bool {
	_, ok := o.Credentials.(SecretDir)
	return ok
}
