package conf

import (
	"fmt"
	"strings"
	"testing"
)

func TestGateway(t *testing.T) {
	const base = "[[controller]]\nname = 'c1'\naddresses = ['c1.hpc.example.org']\n[[node]]\nnames = 'n1'\ncpus = 1\nmemory = 100\n" +
		"[web]\nurl = 'https://muster.example.org'\n[gateway]\n"
	for table, want := range map[string]string{
		`url = "https://*.SVC.example.org:443/"`:  "URL https://*.svc.example.org.",
		`url = "http://*.localhost:8000"`:         "URL http://*.localhost:8000.",
		`url = "https://muster.example.org:6823"`: "URL https://muster.example.org:6823.",
		`url = "http://*.svc.example.org"`:        "want an https URL",
		`url = "https://svc.example.org/x"`:       "has a path",
		`url = "https://a.*.example.org"`:         "first label",
		`url = "https://muster.example.org:443"`:  "address of the web interface",
		`url = "https://c1.hpc.example.org:6820"`: "address of the web interface",
		`url = "https://*.example.org:6823"`:      "address of the web interface",
		`url = "https://*.hpc.example.org"`:       "address of the web interface",
		`cert_file = "/etc/cert.pem"`:             "cert_file needs key_file",
	} {
		var got string
		if file, err := Parse("cluster.toml", []byte(base+table+"\n")); err != nil {
			got = err.Error()
		} else {
			got = "URL " + file.Cluster.Gateway.URL + "."
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", table, got, want)
		}
	}
}

func TestTemplates_AreValidated(t *testing.T) {
	const base = "[[node]]\nnames = 'n1'\ncpus = 1\nmemory = 100\n[[option]]\nname = 'site'\nhelp = 'h'\n[[template]]\nscript = 'a.sh'\n"
	for _, c := range []struct{ name, script, want string }{
		{"app", "#!/bin/sh\n#SBATCH --expose --site=x\n", "<nil>"},
		{"App", "#!/bin/sh\n#SBATCH --expose\n", "lowercase"},
		{"app", "#!/bin/sh\n", "needs the line #SBATCH --expose"},
		{"app", "#!/bin/sh\n#SBATCH --expose --nonsense\n", "nonsense"},
		{"app", "#SBATCH --expose\n", "batch script"},
		{"app", "", "no script was read"},
	} {
		_, err := Parse("cluster.toml", fmt.Appendf(nil, base+"name = %q\nembedded = %q\n", c.name, c.script))
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s, %q: got %v, want %s", c.name, c.script, err, c.want)
		}
	}
}
