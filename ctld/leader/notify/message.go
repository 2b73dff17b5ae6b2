package notify

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/event"
	"muster/health"
)

// message is the payload of Alertmanager's webhook receiver, version 4; see webhook_config in its
// configuration reference.
type message struct {
	Version           string   `json:"version"`
	GroupKey          string   `json:"groupKey"`
	TruncatedAlerts   int      `json:"truncatedAlerts"` // of the group, but not in Alerts
	Status            string   `json:"status"`          // firing if any alert of the group is
	Receiver          string   `json:"receiver"`
	GroupLabels       labelSet `json:"groupLabels"`
	CommonLabels      labelSet `json:"commonLabels"`
	CommonAnnotations labelSet `json:"commonAnnotations"`
	ExternalURL       string   `json:"externalURL"`
	Alerts            []alert  `json:"alerts"`
}

type alert struct {
	Status       string    `json:"status"`
	Labels       labelSet  `json:"labels"`
	Annotations  labelSet  `json:"annotations"`
	StartsAt     time.Time `json:"startsAt"`
	EndsAt       time.Time `json:"endsAt"` // the zero time while the alert is firing
	GeneratorURL string    `json:"generatorURL"`
	Fingerprint  string    `json:"fingerprint"`
}

// Values of the status fields.
const (
	firing   = "firing"
	resolved = "resolved"
)

type labelSet map[string]string

// set adds a label unless its value is empty, which Prometheus treats as absent.
func (l labelSet) set(name, value string) {
	if value != "" {
		l[name] = value
	}
}

// intersect removes the labels that other does not have with the same value.
func (l labelSet) intersect(other labelSet) {
	maps.DeleteFunc(l, func(name, value string) bool { return other[name] != value })
}

// fingerprint hashes the labels as Prometheus does: FNV-1a over the sorted names and values, each
// followed by the byte 255.
func (l labelSet) fingerprint() string {
	h := fnv.New64a()
	for _, name := range slices.Sorted(maps.Keys(l)) {
		h.Write([]byte(name + "\xff" + l[name] + "\xff"))
	}
	return fmt.Sprintf("%016x", h.Sum64())
}

// String formats the labels as Prometheus does.
func (l labelSet) String() string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(l)) {
		pairs = append(pairs, fmt.Sprintf("%s=%q", name, l[name]))
	}
	return "{" + strings.Join(pairs, ", ") + "}"
}

// labels returns the labels that all alerts of the group have.
func (k groupKey) labels(cluster string) labelSet {
	l := labelSet{
		"alertname": string(k.name), "cluster": cluster, "severity": k.severity,
		"since": time.Unix(k.second, 0).UTC().Format(time.RFC3339),
	}
	l.set("check", string(k.check))
	return l
}

// newMessage returns the message with some alerts of a group. They must include one that fires, if the group has any.
func newMessage(cluster string, receiver event.Receiver, alerts []*event.Alert, truncated int) *message {
	labels := keyOf(alerts[0]).labels(cluster)
	m := &message{
		Version:         "4",
		GroupKey:        "{}:" + labels.String(), // {} stands for the root route
		TruncatedAlerts: truncated,
		Status:          resolved,
		Receiver:        receiver.String(),
		GroupLabels:     labels,
	}
	for _, a := range alerts {
		m.Alerts = append(m.Alerts, newAlert(cluster, a))
	}
	m.CommonLabels = maps.Clone(m.Alerts[0].Labels)
	m.CommonAnnotations = maps.Clone(m.Alerts[0].Annotations)
	for _, a := range m.Alerts {
		m.CommonLabels.intersect(a.Labels)
		m.CommonAnnotations.intersect(a.Annotations)
		if a.Status == firing {
			m.Status = firing
		}
	}
	return m
}

func newAlert(cluster string, a *event.Alert) alert {
	out := alert{
		Status:      firing,
		Labels:      keyOf(a).labels(cluster),
		Annotations: labelSet{},
		StartsAt:    a.Start.Std().UTC(),
	}
	if a.End != 0 {
		out.Status = resolved
		out.EndsAt = a.End.Std().UTC()
	}
	out.Labels.set("node", a.Node)
	switch a.Name {
	case event.AlertNodeDown:
		out.Annotations.set("summary", a.Node+" was set down because it does not respond")
	case event.AlertRepair:
		out.Annotations.set("summary", "automatic repair of "+a.Node+" gave up; see muster health "+a.Node)
	case event.AlertRollout:
		out.Annotations.set("summary", "the rolling update has stopped, because "+a.Node+" has failed")
		out.Annotations.set("description", "See muster rollout status. Then go on with muster rollout resume, or end it with muster rollout cancel.")
	case event.AlertController:
		state := api.ControllerState(a.Daemon.State)
		_, remedy := state.Explain()
		out.Labels.set("controller", a.Daemon.Controller)
		out.Annotations.set("summary", state.Describe(a.Daemon.Controller))
		out.Annotations.set("description", remedy)
	case event.AlertNoGateway:
		out.Annotations.set("summary", api.NoGatewayProblem)
		out.Annotations.set("description", api.NoGatewayRemedy)
	case event.AlertBreaker:
		out.Annotations.set("summary", "the circuit breaker of "+string(a.Transition.Check)+" withholds evictions and repairs")
	case event.AlertCondition:
		out.describeCondition(a.Transition)
	}
	if t := a.Transition; t != nil {
		out.Annotations.set("detail", t.Detail)
		out.Annotations.set("user", t.User)
	}
	out.Fingerprint = out.Labels.fingerprint()
	return out
}

func (a *alert) describeCondition(t *health.Transition) {
	c := t.Condition
	f := &c.Finding
	a.Labels.set("device", f.Device)
	a.Labels.set("class", f.Severity.String())
	if f.ErrorCode != 0 {
		a.Labels.set("code", strconv.FormatUint(uint64(f.ErrorCode), 10))
	}
	a.Annotations.set("summary", strings.TrimSpace(t.Node+" "+f.Device)+": "+f.Summary)
	a.Annotations.set("description", f.Evidence)
	a.Annotations.set("serial", f.Serial)
	a.Annotations.set("action", c.Action.String())
	a.Annotations.set("withheld", c.Withheld.String())
	ids := make([]string, len(t.Jobs))
	for i, id := range t.Jobs {
		ids[i] = strconv.FormatUint(uint64(id), 10)
	}
	a.Annotations.set("jobs", strings.Join(ids, ","))
}

// alertSeverity returns the conventional value of the severity label, by which receivers route.
func alertSeverity(s health.Severity) string {
	switch s {
	case health.SeverityBroken:
		return "critical"
	case health.SeverityDegraded:
		return "warning"
	}
	return "info"
}
