package api

import (
	"errors"
	"testing"
)

func TestWithUnknownOutcome_ADryRunChangesNothing(t *testing.T) {
	for _, commit := range []bool{false, true} {
		for _, call := range []*Call{MethodConfigure.NewCall(&ConfigureRequest{Commit: commit}), MethodAccountingChange.NewCall(&AccountingChange{Commit: commit})} {
			err, _ := errors.AsType[*Error](WithUnknownOutcome(call, Errorf(ErrUnavailable, "timed out")))
			if err.MayBeApplied != commit {
				t.Errorf("%s with Commit = %t: got %v", call.Method, commit, err)
			}
		}
	}
}
