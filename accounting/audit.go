package accounting

import (
	"strings"
	"unicode/utf8"

	"muster/internal/wire"
	"muster/job"
)

// Audit is one change that somebody asked for, as it was done: who, from where,
// when, in which words, and what it changed. The state makes it when it applies the
// change, so that all replicas have the same one. Refused requests leave none.
type Audit struct {
	At    job.Time // state time
	UID   uint32
	User  string
	Host  string // of the agent that the request came through
	Asked string // the request in words, at most MaxAsked bytes
	Parts []AuditPart
	Left  uint32 // further parts that are not listed (MaxAuditParts)
}

// Bounds of an audit record, so that no request makes one that is large.
const (
	MaxAsked        = 2048
	MaxAuditParts   = 64
	MaxAuditChanges = 64    // of a part
	maxAuditValue   = 256   // bytes of a value
	maxAuditObjects = 16384 // bytes of a list of objects
)

// AuditPart is some objects of one kind in which the same was changed from the same.
type AuditPart struct {
	Kind    AuditKind
	Objects string // a host list of nodes or jobs, else one name
	Count   uint32 // how many objects
	Cut     bool   // Objects is longer and ends early
	Changes []AuditChange
	Left    uint32 // further changes that are not listed
}

// AuditKind says what an object is. The numbers are stored.
type AuditKind uint8

// The kinds of object.
const (
	AuditJob AuditKind = iota + 1
	AuditNode
	AuditPartition
	AuditReservation
	AuditAccount
	AuditUser
	AuditAssociation
	AuditQOS
	AuditConfiguration
	AuditController
	AuditToken
	AuditCertificate
	AuditRecord // of a job that has ended
)

// String is the kind's word.
func (k AuditKind) String() string {
	words := [...]string{"unknown", "job", "node", "partition", "reservation", "account", "user", "association", "qos", "configuration", "controller", "token", "certificate", "record"}
	if int(k) >= len(words) {
		return words[0]
	}
	return words[k]
}

// AuditChange is one value before and after. Before is "" of what is new, After of
// what is gone.
type AuditChange struct{ Field, Before, After string }

// Brief is a text of at most so many bytes, in whole characters; a longer one ends
// with three dots.
func Brief(s string, most int) string {
	if len(s) <= most {
		return s
	}
	end := most - 3
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end] + "..."
}

// SetObjects names the objects, cut at a comma if the list is too long.
func (p *AuditPart) SetObjects(list string, count int) {
	p.Objects = list
	p.Count = uint32(count)
	if len(list) <= maxAuditObjects {
		return
	}
	p.Cut = true
	p.Objects = list[:maxAuditObjects]
	if at := strings.LastIndexByte(p.Objects, ','); at > 0 {
		p.Objects = p.Objects[:at]
	}
	if strings.Count(p.Objects, "[") > strings.Count(p.Objects, "]") {
		p.Objects += "]"
	}
}

// Note adds a change; values that are equal are none.
func (p *AuditPart) Note(field, before, after string) {
	switch {
	case before == after:
	case len(p.Changes) == MaxAuditChanges:
		p.Left++
	default:
		p.Changes = append(p.Changes, AuditChange{Brief(field, maxAuditValue), Brief(before, maxAuditValue), Brief(after, maxAuditValue)})
	}
}

// Add adds a part.
func (a *Audit) Add(p AuditPart) {
	if len(a.Parts) == MaxAuditParts {
		a.Left++
		return
	}
	a.Parts = append(a.Parts, p)
}

// Code implements wire.Message.
func (a *Audit) Code(c *wire.Coder) {
	wire.Int(c, 1, &a.At)
	wire.Uint(c, 2, &a.UID)
	c.String(3, &a.User)
	c.String(4, &a.Host)
	c.String(5, &a.Asked)
	wire.Slice(c, 6, &a.Parts)
	wire.Uint(c, 7, &a.Left)
}

// Code implements wire.Message.
func (p *AuditPart) Code(c *wire.Coder) {
	wire.Uint(c, 1, &p.Kind)
	c.String(2, &p.Objects)
	wire.Uint(c, 3, &p.Count)
	c.Bool(4, &p.Cut)
	wire.Slice(c, 5, &p.Changes)
	wire.Uint(c, 6, &p.Left)
}

// Code implements wire.Message.
func (v *AuditChange) Code(c *wire.Coder) {
	c.String(1, &v.Field)
	c.String(2, &v.Before)
	c.String(3, &v.After)
}
