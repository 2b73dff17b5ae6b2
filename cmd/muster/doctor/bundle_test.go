package doctor

import (
	"strings"
	"testing"

	"muster/conf"
)

func TestBundle_OmitsSecretSettings(t *testing.T) {
	values, err := conf.Values(`
name = "visible"
notify.webhook = "https://SECRET.example/SECRET"
submit.program = "return 'SECRET'"
power.resume_program = "/bin/resume --login SECRET"
web.url = "https://bob:SECRET@muster.example/?a=SECRET"
[[template]]
embedded = "SECRET"
[[health.test]]
args = ["SECRET"]
`)
	if err != nil {
		t.Fatal(err)
	}
	rewriteStrings(values, "", withoutSecretSetting)
	data, err := (&Bundle{Configuration: values}).Encode()
	if err != nil {
		t.Fatal(err)
	}
	if text := string(data); strings.Contains(text, "SECRET") || !strings.Contains(text, `"visible"`) || !strings.Contains(text, "/bin/resume") {
		t.Errorf("got %s, want the name and the program without any secret", text)
	}
}
