package sources

import (
	"os"
	"strings"
	"testing"
)

func TestBundleIsCurrent(t *testing.T) {
	want, err := Hash(os.DirFS(".."))
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile("../dist/" + HashFile)
	if err != nil {
		t.Fatal(err)
	}
	if strings.TrimSpace(string(got)) != want {
		t.Error("the sources of the web UI have changed since the bundle was built; run make ui")
	}
}
