package auditfields

import (
	"strings"
	"testing"
)

func TestConfig_HidesWebhookURL(t *testing.T) {
	for _, text := range []string{
		"[notify]\nwebhook = 'https://h/secret'",
		"notify.webhook = 'https://h/secret'",
		"notify = { webhook = 'https://h/secret' }",
	} {
		got := Config(text)
		changed := Config(strings.ReplaceAll(text, "secret", "secret2"))
		if len(got) != 1 || strings.Contains(got[0].Value, "secret") || got[0] == changed[0] {
			t.Errorf("%s: got %q, and %q for another URL; want different placeholders", text, got, changed)
		}
	}
}
