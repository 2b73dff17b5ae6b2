package notify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"time"

	"muster/event"
	"muster/internal/siteprogram"
)

// postWebhook posts body to the configured webhook. The URL may contain a secret, so errors name at
// most its host.
func postWebhook(ctx context.Context, config *event.NotifyConfig, body []byte) error {
	address := config.Webhook
	if config.WebhookFile != "" {
		content, err := os.ReadFile(config.WebhookFile)
		if err != nil {
			return fmt.Errorf("read notify.webhook_file: %w", err)
		}
		address = strings.TrimSpace(string(content))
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
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("post to %s: status %s", request.URL.Host, response.Status)
	}
	return nil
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
