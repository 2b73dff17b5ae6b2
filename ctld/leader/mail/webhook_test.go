package mail

import (
	"fmt"
	"io"
	"log/slog"
	"mime"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"unicode/utf8"

	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/job"
	"muster/state"
	"muster/test/framework/statetest"
)

// postTo tries once to send a notice to a loopback server, which is allowed unless isWithdrawn is set.
func postTo(t *testing.T, medium job.Medium, notice job.MailNotice, isWithdrawn bool, handler http.HandlerFunc) (result *state.RecordDelivery, log string) {
	server := httptest.NewServer(handler)
	defer server.Close()
	core := statetest.NewCluster(t, 1, func(c *settings.Cluster) {
		c.Notify.Timeout = 10
		if !isWithdrawn {
			c.Notify.UserWebhookHosts = []string{server.URL}
		}
	})
	var logged strings.Builder
	c := &courier{Sender: &Sender{Env: &task.Env{Core: core, Log: slog.New(slog.NewTextHandler(&logged, nil))}}, pauses: map[uint32]pause{}}
	d := &state.Destination{Medium: medium, Address: server.URL + "/hooks/topsecret"}
	command := c.try(t.Context(), core.Snapshot().Cluster(), d, 1, &job.MailEvent{Notice: &notice, QueuedAt: core.Now()})
	return command.(*state.RecordDelivery), logged.String()
}

func TestWebhook_AJobsTextStaysText(t *testing.T) {
	notice := job.MailNotice{Subject: "é <!channel>", Text: "@here <@U1> & [a](b)\n{{DATE(1)}}\n"}
	const card = `{"attachments":[{"content":{"$schema":"http://adaptivecards.io/schemas/adaptive-card.json","body":[` +
		`{"inlines":[{"text":"é <!channel>","type":"TextRun","weight":"bolder"}],"spacing":"none","type":"RichTextBlock"},` +
		`{"inlines":[{"fontType":"monospace","text":"@here <@U1> & [a](b)","type":"TextRun"}],"spacing":"none","type":"RichTextBlock"},` +
		`{"inlines":[{"fontType":"monospace","text":"{~{~DATE(1)}}","type":"TextRun"}],"spacing":"none","type":"RichTextBlock"}],` +
		`"type":"AdaptiveCard","version":"1.2"},"contentType":"application/vnd.microsoft.card.adaptive","contentUrl":null}],"type":"message"}`
	for medium, want := range map[job.Medium]string{
		job.BySlack: `application/json||{"mrkdwn":false,"text":"é &lt;!channel&gt;\n@~here &lt;@~U1&gt; &amp; [a](b)\n{{DATE(1)}}","unfurl_links":false,"unfurl_media":false}`,
		job.ByTeams: "application/json||" + card,
		job.ByNtfy:  "text/plain; charset=utf-8|é <!channel>|@here <@U1> & [a](b)\n{{DATE(1)}}",
	} {
		var got string
		result, _ := postTo(t, medium, notice, false, func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			title, _ := new(mime.WordDecoder).DecodeHeader(r.Header.Get("Title"))
			got = r.Header.Get("Content-Type") + "|" + title + "|" + string(body)
		})
		got = strings.NewReplacer(`\u003c`, "<", `\u003e`, ">", `\u0026`, "&", zeroWidthSpace, "~").Replace(got)
		if got != want || result.Failure != "" {
			t.Errorf("%s: %q\ngot  %s\nwant %s", medium, result.Failure, got, want)
		}
	}
}

func TestWebhook_ALongTextStaysAMessageInNtfy(t *testing.T) {
	_, body, err := webhookRequest(job.ByNtfy, "s", strings.Repeat("€", 5000))
	if err != nil || len(body) >= 4096 || !utf8.Valid(body) {
		t.Errorf("got %d bytes and %v, want valid UTF-8 below 4,096 bytes", len(body), err)
	}
}

func TestWebhook_FailuresKeepTheSecretAndFollowNoRedirect(t *testing.T) {
	for status, isRetried := range map[int]bool{307: false, 404: false, 429: true, 503: true} {
		requests := 0
		result, log := postTo(t, job.BySlack, job.MailNotice{}, false, func(w http.ResponseWriter, r *http.Request) {
			requests++
			w.Header().Set("Location", "/elsewhere")
			http.Error(w, "cannot post to "+r.URL.Path, status)
		})
		if requests != 1 || result.IsKept != isRetried || !strings.Contains(result.Failure, fmt.Sprint("status ", status)) {
			t.Errorf("status %d: got %+v after %d requests", status, result, requests)
		}
		if strings.Contains(result.Failure, "topsecret") || strings.Contains(log, "127.0.0.1") {
			t.Errorf("status %d: the address is in %q or in the log %q", status, result.Failure, log)
		}
	}
}

func TestWebhook_AWithdrawnHostGetsNothing(t *testing.T) {
	result, _ := postTo(t, job.BySlack, job.MailNotice{}, true, func(http.ResponseWriter, *http.Request) { t.Error("it got a request") })
	if result.IsKept || !strings.Contains(result.Failure, "not allowed") {
		t.Errorf("got %+v", result)
	}
}
