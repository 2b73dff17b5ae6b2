package identity

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestWithNewID_SharesOnlyJoinTokens(t *testing.T) {
	now := time.Now()
	first, err := NewAuthority("lab", now)
	if err != nil {
		t.Fatal(err)
	}
	second, err := first.WithNewID(now)
	if err != nil {
		t.Fatal(err)
	}
	old, recreated := issue(t, first, Controller, "c1", now), issue(t, second, Controller, "c1", now)
	join, joinErr := old.NewToken(Compute)
	statement, statementErr := old.SignStatement(GatewayGrant, []byte("x"))
	user, userErr := old.IssueUserToken(User{Name: "alice", Origin: []Credential{{}}}, now, time.Hour)
	if err := errors.Join(joinErr, statementErr, userErr); err != nil {
		t.Fatal(err)
	}
	if !join.SharesAuthority(recreated) || old.AuthorityID() == recreated.AuthorityID() {
		t.Error("want the same key and another ID")
	}
	if _, err := recreated.VerifyStatement(GatewayGrant, statement); !errors.Is(err, ErrOtherClusterID) {
		t.Errorf("statement: got %v", err)
	}
	if _, err := recreated.VerifyUserToken(user, now); !strings.Contains(fmt.Sprint(err), ErrOtherClusterID.Error()) {
		t.Errorf("user token: got %v", err)
	}
}
