package api

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strings"
	"time"
)

// WebLinkLifetime is how long a sign-in link can be used.
const WebLinkLifetime = 5 * time.Minute

// WebLinkRequest registers the secret of a sign-in link.
type WebLinkRequest struct {
	Ticket [32]byte `wire:"1"`
}

// WebLinkReply says where a sign-in link can be used.
type WebLinkReply struct {
	URL  string   `wire:"1"` // the public URL, or the URL of a running controller; "" if there is none
	Down []string `wire:"2"` // URLs of the controllers that do not respond
}

// WebSessionRequest starts a session for the caller, or ends sessions if End is set. See
// state.WebSessionChange for the fields.
type WebSessionRequest struct {
	Secret [32]byte `wire:"1"`
	Ticket [32]byte `wire:"2"`
	Redeem [32]byte `wire:"3"`
	End    [32]byte `wire:"4"`
}

// WebSessionReply describes the session that was started.
type WebSessionReply struct {
	Lifetime uint32 `wire:"1"` // longest time that the session lasts, in seconds
}

// PortalRole is the TokenRequest.Role of a token with which a portal acts for users in the REST API.
const PortalRole = "portal"

// portalTokenHeader is the encoding of {"alg":"none","typ":"portal"}.
const portalTokenHeader = "eyJhbGciOiJub25lIiwidHlwIjoicG9ydGFsIn0."

// NewPortalToken returns a random portal token. The cluster recognizes it by the hash of the whole text.
// It has the form of a JSON Web Token, because Slurm's clients read the expiry time from their token.
func NewPortalToken(expires time.Time) string {
	encode := base64.RawURLEncoding.EncodeToString
	secret := make([]byte, 32)
	rand.Read(secret)
	return portalTokenHeader + encode(fmt.Appendf(nil, `{"exp":%d}`, expires.Unix())) + "." + encode(secret)
}

// IsPortalToken reports whether text has the form of a portal token.
func IsPortalToken(text string) bool { return strings.HasPrefix(text, portalTokenHeader) }
