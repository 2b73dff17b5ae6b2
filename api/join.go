package api

import (
	"muster/internal/wire"
	"muster/job"
)

// The calls about who is let into the cluster.
const (
	MethodTokens = "tokens.change"   // TokenRequest, TokenReply
	MethodRevoke = "identity.revoke" // RevokeRequest, TokenReply without content
	// MethodUserToken makes a token that speaks for the caller.
	MethodUserToken = "user.token" // UserTokenRequest, UserTokenReply
	// MethodJoin is what a controller makes of a host that shows a token. No agent may
	// call it.
	MethodJoin = "identity.join" // JoinRequest, JoinReply
)

// JoinFrame is the kind of the two frames of a host that joins: its JoinRequest, and
// the JoinReply or, with its error, JoinRefused.
const (
	JoinFrame   byte = 1
	JoinRefused byte = 2 // an Error
)

// MaxJoinFrame bounds the frames of a host that joins, in bytes.
const MaxJoinFrame = 16 << 10

// JoinRequest asks for a certificate. Request is the same for all tries of one join.
type JoinRequest struct {
	ID          uint64 // of the token
	Secret      []byte
	Name        string // that the host wants to have
	Certificate []byte // PKCS #10, DER
	Request     []byte // 16 random bytes
	From        string // address that the controller sees; what the host says is not looked at
}

// Code implements wire.Message.
func (r *JoinRequest) Code(w *wire.Coder) {
	w.Uint64(1, &r.ID)
	w.Bytes(2, &r.Secret)
	w.String(3, &r.Name)
	w.Bytes(4, &r.Certificate)
	w.Bytes(5, &r.Request)
	w.String(6, &r.From)
}

// JoinReply is a certificate with what a daemon needs beside it.
type JoinReply struct {
	Certificate []byte // DER
	Role        string
	Cluster     string
	Controllers []string // their addresses
	Port        uint16   // on which the cluster file has a compute node listen; 0: any
	Bind        string   // at which address; "": all
	DataDir     string   // of a compute node
}

// Code implements wire.Message.
func (r *JoinReply) Code(w *wire.Coder) {
	w.Bytes(1, &r.Certificate)
	w.String(2, &r.Role)
	w.String(3, &r.Cluster)
	wire.Texts(w, 4, &r.Controllers)
	wire.Uint(w, 5, &r.Port)
	w.String(6, &r.Bind)
	w.String(7, &r.DataDir)
}

// TokenRequest makes, lists or drops tokens.
type TokenRequest struct {
	Verb     string // create, list, drop
	Role     string
	Names    string
	Subnets  []string
	Uses     uint32
	Lifetime uint32 // seconds
	ID       uint64
}

// Code implements wire.Message.
func (r *TokenRequest) Code(w *wire.Coder) {
	w.String(1, &r.Verb)
	w.String(2, &r.Role)
	w.String(3, &r.Names)
	wire.Texts(w, 4, &r.Subnets)
	wire.Uint(w, 5, &r.Uses)
	wire.Uint(w, 6, &r.Lifetime)
	w.Uint64(7, &r.ID)
}

// TokenReply has the token that was made, in the form that people pass on, or all
// that there are.
type TokenReply struct {
	Token  string
	Tokens []TokenRecord
	Zone   string // the cluster's time zone
}

// Code implements wire.Message.
func (r *TokenReply) Code(w *wire.Coder) {
	w.String(1, &r.Token)
	wire.Slice(w, 2, &r.Tokens)
	w.String(3, &r.Zone)
}

// TokenRecord is a token without its secret.
type TokenRecord struct {
	ID            uint64
	Role          string
	Names         string
	Subnets       []string
	Uses, Used    uint32
	Made, Expires job.Time
	By            string
}

// Code implements wire.Message.
func (r *TokenRecord) Code(w *wire.Coder) {
	w.Uint64(1, &r.ID)
	w.String(2, &r.Role)
	w.String(3, &r.Names)
	wire.Texts(w, 4, &r.Subnets)
	wire.Uint(w, 5, &r.Uses)
	wire.Uint(w, 6, &r.Used)
	wire.Int(w, 7, &r.Made)
	wire.Int(w, 8, &r.Expires)
	w.String(9, &r.By)
}

// RevokeRequest has the certificates refused that a daemon has had so far.
type RevokeRequest struct {
	Role, Name string
}

// Code implements wire.Message.
func (r *RevokeRequest) Code(w *wire.Coder) {
	w.String(1, &r.Role)
	w.String(2, &r.Name)
}

// UserTokenRequest asks for a token that speaks for the caller.
type UserTokenRequest struct {
	Lifetime uint32 // seconds; 0 is DefaultUserToken
}

// DefaultUserToken is how long a user's token is good for if nothing else is asked for,
// in seconds, as in Slurm.
const DefaultUserToken = 1800

// Code implements wire.Message.
func (r *UserTokenRequest) Code(w *wire.Coder) { wire.Uint(w, 1, &r.Lifetime) }

// UserTokenReply is the token.
type UserTokenReply struct{ Token string }

// Code implements wire.Message.
func (r *UserTokenReply) Code(w *wire.Coder) { w.String(1, &r.Token) }
