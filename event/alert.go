package event

import (
	"muster/health"
	"muster/job"
)

// AlertName identifies a kind of problem. It is the alertname label of a notification.
type AlertName string

// Alert names.
const (
	AlertCondition AlertName = "MusterNodeCondition"
	AlertNodeDown  AlertName = "MusterNodeDown" // set down for not responding
	AlertBreaker   AlertName = "MusterBreakerOpen"
	AlertRepair    AlertName = "MusterRepairExhausted"

	AlertController AlertName = "MusterControllerUnhealthy"
	AlertNoGateway  AlertName = "MusterNoGateway"

	AlertRollout AlertName = "MusterRolloutStopped" // since version 2
)

// Alert reports that a problem has begun or ended. It is immutable once it is stored.
type Alert struct {
	Name     AlertName       `wire:"1"`
	Severity health.Severity `wire:"2"`
	Start    job.Time        `wire:"3"`
	End      job.Time        `wire:"4"` // 0 while the problem lasts
	Node     string          `wire:"5"` // empty unless it concerns a node
	// Transition is the health transition that caused the alert. It is set only for AlertCondition and
	// AlertBreaker.
	Transition *health.Transition `wire:"6"`
	Daemon     *DaemonAlert       `wire:"7"` // set only for AlertController and AlertNoGateway
}

// DaemonAlert is an open alert about one of the cluster's own daemons.
type DaemonAlert struct {
	Name       AlertName `wire:"1"` // AlertController or AlertNoGateway
	Controller string    `wire:"2"`
	State      string    `wire:"3"` // the controller's api.ControllerState at Start
	Start      job.Time  `wire:"4"`
}

// IsSame reports whether a and b concern the same daemon.
func (a DaemonAlert) IsSame(b DaemonAlert) bool {
	return a.Name == b.Name && a.Controller == b.Controller
}

// Size approximates the bytes that a takes in memory. It depends only on the alert's content.
func (a *Alert) Size() int { return baseSize + transitionSize(a.Transition) }

// Receiver is a destination of alerts.
type Receiver uint8

// Receivers. The values are persisted.
const (
	Webhook Receiver = iota
	Program
)

// Receivers returns all receivers.
func Receivers() []Receiver { return []Receiver{Webhook, Program} }

// String returns the receiver's name in logs and notifications.
func (r Receiver) String() string {
	if r == Webhook {
		return "webhook"
	}
	return "program"
}

// NotifyConfig is the [notify] table of cluster.toml.
type NotifyConfig struct {
	Webhook     string          `wire:"1" toml:"notify.webhook" type:"webhook" common:"true" doc:"HTTP or HTTPS URL to which the leader posts alerts, in the format of Alertmanager's webhook receiver. Anyone who can read cluster.toml can read it; use webhook_file for a URL that contains a secret."`
	WebhookFile string          `wire:"2" toml:"notify.webhook_file" type:"path" doc:"File that contains the webhook's URL, instead of webhook. It must exist on every controller and is read for each delivery."`
	Program     string          `wire:"3" toml:"notify.program" type:"path" doc:"Program that the leader runs, as its own user, with the same JSON on standard input. If it fails, it receives the same alerts again."`
	MinSeverity health.Severity `wire:"4" toml:"notify.min_severity" type:"severity" default:"degraded" doc:"Lowest severity of a node condition that is sent: info, application, degraded or broken. All other alerts count as broken."`
	Timeout     uint32          `wire:"5" toml:"notify.timeout" type:"seconds" default:"10s" min:"1s" doc:"Time limit for one request or one run of the program."`

	UserWebhookHosts []string `wire:"360,since=2" since:"2" toml:"notify.user_webhook_hosts" type:"webhook host" doc:"Hosts on which users may set a webhook with muster notify, as HOST, HOST:PORT or *.DOMAIN, such as hooks.slack.com. They are reached by HTTPS, unless the entry begins with http://. The messages quote the output of jobs. If empty, users can choose only mail."`
}

// Has reports whether a receiver is configured.
func (c *NotifyConfig) Has(r Receiver) bool {
	if r == Webhook {
		return c.Webhook != "" || c.WebhookFile != ""
	}
	return c.Program != ""
}
