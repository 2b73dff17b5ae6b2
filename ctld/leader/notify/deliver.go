package notify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/event"
	"muster/internal/siteprogram"
	"muster/internal/textfile"
)

// postWebhook posts body to the configured webhook. The URL may contain a secret, so errors name at
// most its host.
func postWebhook(ctx context.Context, config *event.NotifyConfig, body []byte) error {
	address := config.Webhook
	if config.WebhookFile != "" {
		content, err := textfile.ReadFile(config.WebhookFile, textfile.Limit)
		if err != nil {
			return fmt.Errorf("read notify.webhook_file: %w", err)
		}
		address = textfile.Trim(string(content))
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil || request.URL.Host == "" {
		return fmt.Errorf("%s does not contain a valid URL", config.WebhookFile)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("User-Agent", "Muster")
	request.Close = true // deliveries are rare
	client := &http.Client{
		Timeout: time.Duration(config.Timeout) * time.Second,
		// Most redirects turn the request into a GET, which would succeed without the alerts.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := client.Do(request)
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err
	}
	if err != nil {
		return fmt.Errorf("post to %s: %w", request.URL.Host, err)
	}
	defer response.Body.Close()
	if response.StatusCode/100 == 2 {
		return nil
	}
	failure := &statusError{status: response.StatusCode, reply: readReply(response.Body, request.URL)}
	if seconds, err := strconv.ParseUint(response.Header.Get("Retry-After"), 10, 32); err == nil {
		failure.retryAfter = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(response.Header.Get("Retry-After")); err == nil {
		failure.retryAfter = time.Until(at)
	}
	return fmt.Errorf("post to %s: %w", request.URL.Host, failure)
}

// statusError is a webhook's answer with a status other than 2xx.
type statusError struct {
	status     int
	reply      string
	retryAfter time.Duration
}

// Error implements error.
func (e *statusError) Error() string {
	text := fmt.Sprintf("status %d %s", e.status, http.StatusText(e.status))
	if e.reply != "" {
		text += ": " + e.reply
	}
	return text
}

// isRefusal reports whether the webhook has rejected the request itself, so that a prompt retry is futile.
func (e *statusError) isRefusal() bool {
	return e.status/100 != 5 && e.status != http.StatusRequestTimeout && e.status != http.StatusTooManyRequests
}

// maxReply is how many characters of a webhook's reply are logged.
const maxReply = 300

// urlWord matches the parts of a URL that are long enough to be a token, or a piece of one.
var urlWord = regexp.MustCompile(`[\w-]{6,}`)

// readReply returns the start of a reply. Servers quote the URL in their error pages, so its secrets are removed.
func readReply(body io.Reader, address *url.URL) string {
	start, _ := io.ReadAll(io.LimitReader(body, 16<<10)) // the status is the error, and a part of the reply still helps
	text := strings.Join(strings.Fields(string(start)), " ")
	query, _ := url.QueryUnescape(address.RawQuery)
	secrets := urlWord.FindAllString(fmt.Sprintln(address.User.String(), address.RequestURI(), address.Path, query), -1)
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	for _, secret := range secrets {
		text = strings.ReplaceAll(text, secret, "***")
	}
	return fmt.Sprintf("%.*s", maxReply, text)
}

// runProgram runs the configured program with body as one line on its standard input.
func runProgram(ctx context.Context, config *event.NotifyConfig, body []byte) error {
	configure := func(cmd *exec.Cmd) {
		cmd.Env = []string{siteprogram.PathEnv()}
		cmd.Dir = "/"
		cmd.Stdin = bytes.NewReader(append(body, '\n'))
	}
	timeout := time.Duration(config.Timeout) * time.Second
	if err := siteprogram.Run(ctx, timeout, []string{config.Program}, configure); err != nil {
		return fmt.Errorf("run %s: %w", config.Program, err)
	}
	return nil
}
