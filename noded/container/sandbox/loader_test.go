package sandbox

import (
	"strings"
	"testing"
)

func TestCheckLoader_NamesTheRemedyForADynamicProgram(t *testing.T) {
	const program = "/bin/sh" // linked dynamically on all supported distributions
	if err := (mounter{root: "/"}).checkLoader(program); err != nil {
		t.Errorf("in an image with the loader: %v", err)
	}
	if err := (mounter{root: t.TempDir()}).checkLoader(program); err == nil || !strings.Contains(err.Error(), "CGO_ENABLED=0") {
		t.Errorf("in an empty image: got %v, want the remedy", err)
	}
}
