package conf

import (
	"errors"
	"net/url"

	"muster/internal/urlhost"
)

func (b *builder) checkNotify() {
	if c := &b.file.Cluster.Notify; c.Webhook != "" && c.WebhookFile != "" {
		b.fail("notify.webhook_file", "webhook_file: set either webhook or webhook_file, not both")
	}
}

// parseWebhook accepts an HTTP or HTTPS URL. Its error omits the URL, which may be secret.
func parseWebhook(text string) (string, error) {
	if u, err := url.Parse(text); err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" {
		return text, nil
	}
	return "", errors.New("want a URL that begins with http:// or https:// and names a host")
}

func parseWebhookHost(entry string) (string, error) {
	_, err := urlhost.Parse(entry)
	return entry, err
}
