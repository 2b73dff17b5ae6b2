package service

import (
	"strings"
	"testing"

	"muster/api"
	"muster/internal/version"
)

func TestDecodeQuery_RefusesFieldOfNewerCommand(t *testing.T) {
	var query struct{ User string }
	r := &Request{Call: api.Call{Version: version.Newest + 1, Body: []byte(`{"User":"alice"}`)}}
	if err := r.decodeQuery(&query); err != nil || query.User != "alice" {
		t.Errorf("a known field: got %+v, %v", query, err)
	}
	r.Body = []byte(`{"Project":"x"}`)
	if err := r.decodeQuery(&query); err == nil || !strings.Contains(err.Error(), `"Project" in Muster `+version.String()) {
		t.Errorf("got %v, want a refusal of the field", err)
	}
}
