package image

import (
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
)

func TestParseReference(t *testing.T) {
	digest := "sha256:" + strings.Repeat("a", 64)
	hub := name.DefaultRegistry
	tests := []struct {
		source, want, user string
		plainHTTP          bool
	}{
		{source: "ubuntu", want: hub + "/library/ubuntu:latest"},
		{source: "docker://ubuntu:24.04", want: hub + "/library/ubuntu:24.04"},
		{source: dockerHubHosts[1] + "#ubuntu", want: hub + "/library/ubuntu:latest"},
		{source: dockerHubHosts[2] + "/team/app", want: hub + "/team/app:latest"},
		{source: "team/app:1", want: hub + "/team/app:1"},
		{source: "ubuntu:24.04@" + digest, want: hub + "/library/ubuntu@" + digest},
		{source: "registry.example.com#a/b:24.01-py3", want: "registry.example.com/a/b:24.01-py3"},
		{source: "registry.example.com:5000/a", want: "registry.example.com:5000/a:latest"},
		{source: "registry.example.com#/a/b:1", want: "registry.example.com/a/b:1"},
		{source: "mirror#a.b/c", want: "mirror/a.b/c:latest"},
		{source: "$oauthtoken@registry.example.com#a", want: "registry.example.com/a:latest", user: "$oauthtoken"},
		{source: "u@example.com@registry.example.com/a@" + digest, want: "registry.example.com/a@" + digest, user: "u@example.com"},
		{source: "localhost/a", want: "localhost/a:latest"},
		{source: "[::1]:5000#a", want: "[::1]:5000/a:latest"},
		{source: "plain.example.com:5000#a", want: "plain.example.com:5000/a:latest", plainHTTP: true},
		{source: "port.example.com:80#a", want: "port.example.com:80/a:latest", plainHTTP: true},
		{source: "port.example.com:81#a", want: "port.example.com:81/a:latest"},
		{source: "10.0.0.1:5000#a", want: "10.0.0.1:5000/a:latest"},
	}
	for _, test := range tests {
		ref, err := parseReference(test.source, []string{"plain.example.com", "port.example.com:80"})
		if err != nil || ref.String() != test.want || ref.user != test.user || ref.plainHTTP != test.plainHTTP {
			t.Errorf("parseReference(%q) = %v, user %q, plain HTTP %v, %v; want %+v", test.source, ref, ref.user, ref.plainHTTP, err, test)
			continue
		}
		pinned, err := parseReference(ref.source(digest), nil)
		if err != nil || pinned.String() != ref.repository.Name()+"@"+digest || pinned.user != ref.user {
			t.Errorf("source %q parses as %v, %v", ref.source(digest), pinned, err)
		}
	}
}

func TestOpen_BadReferences(t *testing.T) {
	for source, want := range map[string]string{
		"":                                "invalid reference",
		"Ubuntu":                          "lowercase",
		"a/../b":                          "invalid reference",
		"ubuntu:":                         "invalid reference",
		"ubuntu@sha256:abc":               "invalid digest",
		"dockerd://ubuntu":                "dockerd:// is not supported",
		"podman://ubuntu":                 "podman:// is not supported",
		"u@example.com:secret@ubuntu":     "cannot contain a password",
		"u:secret@ubuntu":                 "cannot contain a password",
		"u:secret@registry.example.com#a": "cannot contain a password",
		"docker://u:secret@registry.example.com/a": "cannot contain a password",
	} {
		if err := newNode(t).fail(t, source, want); strings.Contains(err.Error(), "secret") {
			t.Errorf("the error reveals the password: %v", err)
		}
	}
}
