package notify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"time"

	"muster/event"
	"muster/internal/siteprogram"
	"muster/internal/textfile"
	"muster/internal/webhook"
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
	err := webhook.Post(ctx, address, http.Header{"Content-Type": {"application/json"}}, body, time.Duration(config.Timeout)*time.Second)
	if errors.Is(err, webhook.ErrInvalidURL) {
		return fmt.Errorf("%s does not contain a valid URL", config.WebhookFile)
	}
	return err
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
