package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/conf"
	"muster/event"
	"muster/internal/redact"
	"muster/internal/version"
)

// Bundle is the support bundle of a cluster. It is meant for people, so its format may change.
type Bundle struct {
	Version string    `json:"version"`
	Time    time.Time `json:"time"`
	// Missing names the parts that could not be recorded, each with the cause.
	Missing        []string            `json:"missing,omitempty"`
	Doctor         v1.DoctorReport     `json:"doctor"`
	Configuration  map[string]any      `json:"configuration"`
	Events         []v1.Event          `json:"events"`
	ControllerLogs map[string][]string `json:"controller_logs"`
}

// maxBundleEvents bounds the events of jobs, and separately all others, which those would otherwise crowd out.
const maxBundleEvents = 1000

// RecordBundle runs the checks and collects the rest of a bundle. A broken cluster needs one most, so a part that cannot
// be read is only listed as missing. d.Client must not be nil.
func (d *Doctor) RecordBundle(ctx context.Context) *Bundle {
	b := &Bundle{Version: version.Number, Time: time.Now().UTC(), Doctor: d.Run(ctx).DoctorReport}
	d.Client.SetTimeout(queryTimeout)
	if err := checkLeader(d.Client); err != nil { // each part would wait for its timeout
		b.noteMissing("the configuration, events and the controllers' logs", err)
		return b
	}
	b.noteMissing("the configuration", b.addConfiguration(d.Client))
	b.noteMissing("events", b.addEvents(d.Client))
	d.Client.SetTimeout(checkTimeout) // the leader waits for the controllers that do not respond
	b.noteMissing("the controllers' logs", b.addLogs(d.Client))
	return b
}

// checkLeader returns an error unless the cluster has a leader.
func checkLeader(client *api.Client) error {
	var status api.PingReply
	if err := api.MethodPing.Invoke(client, nil, &status); err != nil {
		return err
	}
	if status.Leader() == "" {
		return errors.New("the cluster has no leader; attach the controllers' journals instead")
	}
	return nil
}

func (b *Bundle) noteMissing(part string, err error) {
	if err != nil {
		b.Missing = append(b.Missing, fmt.Sprintf("%s: %v", part, err))
	}
}

// addConfiguration records values instead of the text, because a comment may hold anything.
func (b *Bundle) addConfiguration(client *api.Client) error {
	text, err := CurrentConfiguration(client)
	if err != nil {
		return err
	}
	if b.Configuration, err = conf.Values(text); err != nil {
		return err
	}
	rewriteStrings(b.Configuration, "", withoutSecretSetting)
	return nil
}

// CurrentConfiguration returns the text of the cluster's cluster.toml, which only administrators may read.
func CurrentConfiguration(client *api.Client) (string, error) {
	var history, current api.ConfigHistoryReply
	if err := api.MethodConfigHistory.Invoke(client, &api.ConfigHistoryRequest{}, &history); err != nil {
		return "", err
	}
	if len(history.Configs) == 0 {
		return "", errors.New("the cluster has no configuration yet")
	}
	request := &api.ConfigHistoryRequest{Serial: history.Configs[len(history.Configs)-1].Serial}
	err := api.MethodConfigHistory.Invoke(client, request, &current)
	return current.Source, err
}

// withoutSecretSetting removes the webhook, embedded scripts and the arguments of programs from the value of a key.
func withoutSecretSetting(key, value string) string {
	isProgram := strings.HasSuffix(key, "program")
	switch {
	case value == "":
	case key == "webhook", key == "args", key == "embedded", strings.Contains(value, "\n"), isProgram && value[0] != '/':
		return redact.Removed
	case isProgram && strings.ContainsAny(value, " \t"):
		return strings.Fields(value)[0] + " " + redact.Removed
	}
	return value
}

func (b *Bundle) addEvents(client *api.Client) error {
	var events []event.Event
	left := map[bool]int{} // by whether they are about a job
	for page := (api.EventList{More: true}); page.More; {
		query := &api.EventQuery{After: page.Next}
		page = api.EventList{}
		if err := api.MethodEvents.Invoke(client, query, &page); err != nil {
			return err
		}
		events = append(events, page.Events...)
	}
	for i := range events {
		left[events[i].Job != nil]++
	}
	for i := range events {
		isOfJob := events[i].Job != nil
		if left[isOfJob] <= maxBundleEvents {
			b.Events = append(b.Events, convert.Event(&events[i]))
		}
		left[isOfJob]--
	}
	return nil
}

func (b *Bundle) addLogs(client *api.Client) error {
	var reply api.LogsReply
	if err := api.MethodLogs.Invoke(client, &api.LogsRequest{ForBundle: true}, &reply); err != nil {
		return err
	}
	b.ControllerLogs = map[string][]string{}
	for _, line := range reply.Lines {
		b.ControllerLogs[line.From] = append(b.ControllerLogs[line.From], line.At.Std().UTC().Format(time.RFC3339Nano)+" "+line.Text)
	}
	for _, name := range reply.Unresponsive {
		b.noteMissing("the log of "+name, errors.New("the controller did not provide it; read its journal"))
	}
	return nil
}

// Encode returns the bundle as JSON, without what looks like a credential in any of its strings.
func (b *Bundle) Encode() ([]byte, error) {
	data, err := json.Marshal(b)
	if err != nil {
		return nil, err
	}
	var document any
	if err := json.Unmarshal(data, &document); err != nil {
		return nil, err
	}
	document = rewriteStrings(document, "", func(_, text string) string { return redact.Credentials(text) })
	data, err = json.MarshalIndent(document, "", "\t")
	return append(data, '\n'), err
}

// rewriteStrings replaces the strings in a decoded document in place, and returns it. rewrite also gets the nearest key.
func rewriteStrings(value any, key string, rewrite func(key, text string) string) any {
	switch v := value.(type) {
	case string:
		return rewrite(key, v)
	case map[string]any:
		for k := range v {
			v[k] = rewriteStrings(v[k], k, rewrite)
		}
	case []map[string]any:
		for _, table := range v {
			rewriteStrings(table, key, rewrite)
		}
	case []any:
		for i := range v {
			v[i] = rewriteStrings(v[i], key, rewrite)
		}
	}
	return value
}
