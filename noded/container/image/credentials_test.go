package image

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"

	"muster/test/framework/images"
)

func TestSelectLogin(t *testing.T) {
	entries := parseNetrc(`# machine registry.example.com login commented password out
machine registry.example.com login $oauthtoken password a#b
machine registry.example.com
	login second
	password "two words"
machine registry.example.com:5000 login port password $(get token | tr -d '"')
machine ` + dockerHubHosts[3] + ` login hub password h
default login anyone password any
`)
	tests := []struct{ registry, user, want string }{
		{"registry.example.com", "", "$oauthtoken a#b"},
		{"registry.example.com:443", "", "$oauthtoken a#b"},
		{"registry.example.com", "second", "second two words"},
		{"registry.example.com:5000", "", `port $(get token | tr -d '"')`},
		{name.DefaultRegistry, "", "hub h"},
		{"registry.example.com", "unknown", " "},
		{"example.com", "", " "},
	}
	for _, test := range tests {
		entry, _ := selectLogin(entries, test.registry, test.user)
		if got := entry.login + " " + entry.password; got != test.want {
			t.Errorf("selectLogin(%q, %q) = %q, want %q", test.registry, test.user, got, test.want)
		}
	}
}

func TestOpen_Credentials(t *testing.T) {
	registry := images.NewRegistry(t)
	source := registry.Push(t, "private:v1", smallImage(t, "private"))
	registry.RequireLogin("private", "$oauthtoken", "s3cret")
	const enroot = ".config/enroot/.credentials"
	login := "machine 127.0.0.1 login $oauthtoken password "
	docker := fmt.Sprintf(`{"auths":{%q:{"auth":%q}}}`, registry.Host, base64.StdEncoding.EncodeToString([]byte("$oauthtoken:s3cret")))
	tests := []struct{ name, file, data, user, wantErr, warning string }{
		{name: "enroot", file: enroot, data: login + "s3cret"},
		{name: "variable", file: enroot, data: login + "$TOKEN"},
		{name: "command", file: enroot, data: login + "$(echo S3CRET | tr A-Z a-z) # comment"},
		{name: "user", file: enroot, data: "machine 127.0.0.1 login a password b\n" + login + "s3cret", user: "$oauthtoken@"},
		{name: "docker", file: ".docker/config.json", data: docker},
		{name: "podman", file: ".config/containers/auth.json", data: docker, user: "$oauthtoken@"},
		{name: "none", file: "unrelated", wantErr: "requires authentication"},
		{name: "broken helper", file: ".docker/config.json", data: `{"credsStore":"missing"}`, wantErr: "requires authentication", warning: "ignoring"},
		{name: "wrong", file: enroot, data: login + "s3cret2", wantErr: "authentication to registry " + registry.Host + " failed"},
		{name: "unset", file: enroot, data: login + "$UNSET_TOKEN", wantErr: "requires authentication", warning: "the result is empty"},
		{name: "other user", file: ".docker/config.json", data: docker, user: "other@", wantErr: "no password for user other"},
	}
	// The cases share a cache, so the failures also show that a cached image needs valid credentials.
	n := newNode(t)
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			images.WriteFiles(t, isolateHome(t), images.Files{test.file: {Data: test.data}})
			t.Setenv("TOKEN", "s3cret")
			if test.wantErr == "" {
				wantFile(t, n.open(t, test.user+source).Layers[0], "name", "private")
			} else if err := n.fail(t, test.user+source, test.wantErr, enroot); strings.Contains(err.Error(), "s3cret") {
				t.Errorf("the error reveals the password: %v", err)
			}
			wantContains(t, n.output(), test.warning)
		})
	}
}

// A password command such as pass(1) may start an agent, which keeps the output open.
func TestExpandPassword_CommandLeavesChild(t *testing.T) {
	t.Parallel()
	got, err := expandPassword(t.Context(), "$(echo s3cret); sleep 3 &")
	if err != nil || got != "s3cret" {
		t.Errorf("got %q, %v, want the password", got, err)
	}
}
