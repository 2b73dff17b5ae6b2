package job

import (
	"strings"
	"testing"
)

func TestContainer_RefusesAPasswordInTheImage(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("a", 64)
	for image, want := range map[string]string{
		"u:secret@registry.example.com#a":            "u:xxxxx@registry.example.com#a",
		"docker://u:secret@ubuntu:22.04" + digest:    "docker://u:xxxxx@ubuntu:22.04" + digest,
		"u@example.com:secret@registry:5000#a":       "u@example.com:xxxxx@registry:5000#a",
		"$oauthtoken:a/secret#b@c@registry:5000/a:1": "$oauthtoken:xxxxx@registry:5000/a:1",
	} {
		if got, found := RedactImagePassword(image); got != want || !found {
			t.Errorf("RedactImagePassword(%q) = %q, %t, want %q, true", image, got, found, want)
		}
		if err := (&Container{Image: image}).Validate(); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want an error without the password", image, err)
		}
	}
	for _, image := range []string{"ubuntu:22.04" + digest, "docker://u@registry:5000#a:1" + digest, "/images/a:1@b.sqsh"} {
		if err := (&Container{Image: image}).Validate(); err != nil {
			t.Errorf("%s: %v", image, err)
		}
	}
}
