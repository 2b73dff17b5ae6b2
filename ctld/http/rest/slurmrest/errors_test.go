package slurmrest

import (
	"fmt"
	"testing"

	"muster/api"
)

// The number comes from an error's code, and never from a message that quotes the request.
func TestToFailure_UsesCode(t *testing.T) {
	for _, c := range []struct {
		err  error
		want api.Code
	}{
		{api.Reject(api.ErrInvalid, api.CodeQOS).WithPrefix("slurm_update error: "), api.CodeQOS},
		{fmt.Errorf("job 3: %w", &api.Error{Kind: api.ErrState, Errno: api.CodeHeld, Text: "reworded"}), api.CodeHeld},
		{api.Invalid("Invalid Comment value: " + api.CodeNoSuchJob.Text()), api.CodeBadInput},
		{api.Denied("only operators may do this"), api.CodeDenied},
	} {
		if got := toFailure(c.err).document; got.Number != int(c.want) || got.Text != c.want.Text() {
			t.Errorf("%v: got %d %q, want %d", c.err, got.Number, got.Text, c.want)
		}
	}
}
