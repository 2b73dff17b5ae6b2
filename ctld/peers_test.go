package ctld

import (
	"bytes"
	"errors"
	"os"
	"testing"
)

func TestPeers_FallBackToSecondAddress(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	text, err := os.ReadFile(tc.file)
	text = bytes.ReplaceAll(text, []byte("addresses = ["), []byte(`addresses = ["127.0.0.2", `))
	if err := errors.Join(err, os.WriteFile(tc.file, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	tc.start(tc.names...)
	_, followers := tc.waitLeader()
	tc.submit(1, followers[0].cfg.Name)
}
