package api

import "muster/job"

// DestinationRequest sets the caller's destination for messages. With Test or Delete, it does that instead.
type DestinationRequest struct {
	Medium      job.Medium `wire:"1,since=2"`
	Address     string     `wire:"2,since=2"` // a webhook's URL, which is a secret, or a mail address
	LongSeconds *uint32    `wire:"3,since=2"` // nil selects the default
	Test        bool       `wire:"4,since=2"`
	Delete      bool       `wire:"5,since=2"`
}

// DestinationReply describes the caller's destination, without its secret. Medium is 0 if there is none.
type DestinationReply struct {
	Medium      job.Medium `wire:"1,since=2"`
	Place       string     `wire:"2,since=2"` // the mail address, or the scheme and host of the webhook
	LongSeconds uint32     `wire:"3,since=2"`
	SentAt      job.Time   `wire:"4,since=2"`
	FailedAt    job.Time   `wire:"5,since=2"`
	Failure     string     `wire:"6,since=2"`
	Queued      uint32     `wire:"7,since=2"`
	IsTesting   bool       `wire:"8,since=2"` // a test message is queued
	// Problem says why the destination can get no messages now.
	Problem string `wire:"9,since=2"`
	// WebhookHosts and HasMail say what the cluster offers.
	WebhookHosts []string `wire:"10,since=2"`
	HasMail      bool     `wire:"11,since=2"`
}
