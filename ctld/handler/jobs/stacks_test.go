package jobs

import (
	"context"
	"errors"
	"strings"
	"testing"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/handler/admit"
	"muster/test/framework/handlertest"
)

// inspectedCore is a controller whose nodes count the inspections that spare a healthy job.
type inspectedCore struct {
	*handlertest.Core
	inspections int
}

func (c *inspectedCore) SendCommand(_ context.Context, _ string, cmd *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	if cmd.GetInspect().GetIsHealthy() {
		c.inspections++
	}
	return &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Inspection{Inspection: &pb.Inspection{Stacks: []*pb.Stack{{Text: []byte("states")}}}}}, nil
}

func TestStacks_OnlyForOwnerAndOperatorsAndNotOften(t *testing.T) {
	c := &inspectedCore{Core: handlertest.New(t, admit.Methods(), Methods())}
	request := &api.WhyRequest{Job: api.JobRef{ID: c.RunJob(t, "n1")}}
	check := func(uid uint32, want api.ErrorKind, inspections int) {
		t.Helper()
		var reply api.StacksReply
		err := c.CallOn(t, c, uid, api.MethodStacks, request, &reply)
		refusal, isRefused := errors.AsType[*api.Error](err)
		isExpected := isRefused && refusal.Kind == want || want == 0 && strings.Contains(string(reply.Text), "states")
		if !isExpected || c.inspections != inspections {
			t.Errorf("uid %d: got %q, %v after %d inspections", uid, reply.Text, err, c.inspections)
		}
	}
	check(1001, api.ErrDenied, 0)
	check(1000, 0, 1)
	check(0, api.ErrState, 1)
	c.Time += stacksInterval
	check(0, 0, 2)
}
