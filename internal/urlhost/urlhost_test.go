package urlhost

import (
	"strings"
	"testing"
)

func TestCheck_AllowsOnlyTheListedOrigins(t *testing.T) {
	entries := []string{"hooks.example.org", "*.flow.example.org", "push.example.org:8443", "http://127.0.0.1:81"}
	for address, want := range map[string]bool{
		"https://hooks.example.org/secret":            true,
		"https://HOOKS.example.org:443/secret":        true,
		"https://anna:secret@hooks.example.org/":      true,
		"https://a.b.flow.example.org/?sig=secret":    true,
		"https://push.example.org:8443/secret":        true,
		"http://127.0.0.1:81/secret":                  true,
		"http://hooks.example.org/secret":             false,
		"http://hooks.example.org:443/secret":         false,
		"https://hooks.example.org:8443/secret":       false,
		"https://push.example.org/secret":             false,
		"https://sub.hooks.example.org/secret":        false,
		"https://flow.example.org/secret":             false,
		"https://overflow.example.org/secret":         false,
		"https://hooks.example.org.example.com/":      false,
		"https://hooks.example.org@example.com/":      false,
		"https://example.com/#.flow.example.org":      false,
		"https://example.com\uff0f.flow.example.org/": false,
		"http://127.0.0.1:82/secret":                  false,
		"hooks.example.org/secret":                    false,
		"https://hooks.example.org/%secret":           false,
		"":                                            false,
	} {
		err := Check(entries, address)
		if (err == nil) != want || err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want allowed = %t and no secret", address, err, want)
		}
		if Check(nil, address) == nil {
			t.Errorf("%q is allowed by an empty list", address)
		}
	}
}

func TestParse_RefusesWhatItCannotEnforce(t *testing.T) {
	for _, entry := range []string{"", "*", "*.", "a.*.org", "example.org/path", "anna@example.org", "ftp://example.org", "http://*.example.org"} {
		if _, err := Parse(entry); err == nil {
			t.Errorf("%q was accepted", entry)
		}
	}
}
