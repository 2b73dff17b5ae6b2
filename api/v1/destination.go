package v1

// Destination is where the caller gets messages about jobs, budgets and idle GPUs.
type Destination struct {
	Kind         string   `json:"kind" doc:"mail, slack, teams or ntfy, or none if the caller has set no destination."`
	Place        string   `json:"place,omitempty" doc:"The mail address, or the scheme and host of the webhook. The rest of a webhook's URL is never shown."`
	LongerThan   *Seconds `json:"longer_than_seconds,omitempty" doc:"A job that completes causes a message if this time has passed since its submission."`
	SentTime     Time     `json:"sent_time,omitzero" doc:"When the latest message was delivered."`
	FailureTime  Time     `json:"failure_time,omitzero" doc:"When a delivery last failed."`
	Failure      string   `json:"failure,omitempty" doc:"The error of that delivery."`
	Queued       uint32   `json:"queued" doc:"The messages that wait to be delivered."`
	Testing      bool     `json:"testing" doc:"Whether one of them is a test message."`
	Problem      string   `json:"problem,omitempty" doc:"Why the destination can get no messages now."`
	WebhookHosts []string `json:"webhook_hosts" doc:"The hosts on which the administrator allows webhooks."`
	HasMail      bool     `json:"has_mail" doc:"Whether the cluster has a mail program."`
}

// DestinationSettings replaces the caller's destination.
type DestinationSettings struct {
	Kind       string   `json:"kind" doc:"mail, slack, teams or ntfy."`
	Address    string   `json:"address,omitempty" doc:"The URL of the webhook, or a mail address. For mail, the default is the caller's address."`
	LongerThan *Seconds `json:"longer_than_seconds,omitempty" doc:"A job that completes causes a message if this time has passed since its submission. The default is 600."`
}
