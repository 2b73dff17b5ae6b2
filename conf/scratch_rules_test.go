package conf

import (
	"strings"
	"testing"

	"muster/internal/version"
)

func TestScratchRulesOf(t *testing.T) {
	const day = 24 * 60 * 60
	for _, c := range []struct {
		keys        string
		version     version.Cluster
		private     string
		keepUnsaved uint32
	}{
		{"", 1, "", day},
		{"", 2, "/tmp /var/tmp /dev/shm /run/lock", 30 * day},
		{`size = "1G"`, 2, "/tmp /var/tmp /dev/shm /run/lock", 30 * day},
		{`private = ["/tmp"]`, 2, "/tmp", 30 * day},
		{"private = []\nkeep_unsaved = \"24h\"", 2, "", day},
	} {
		file, err := Parse("cluster.toml", []byte("name = \"c\"\n[scratch]\n"+c.keys))
		if err != nil {
			t.Fatal(err)
		}
		got := ScratchRulesOf(&file.Cluster, c.version)
		if strings.Join(got.Private, " ") != c.private || got.KeepUnsaved != c.keepUnsaved || (got.KeepLeftovers == day) != (c.version == 2) {
			t.Errorf("%q at version %d: got %+v", c.keys, c.version, got)
		}
	}
}
