package admit

import (
	"strings"
	"testing"

	"muster/api"
	"muster/test/framework/handlertest"
)

// The quota uses the real size of a script, and a rejected script is never proposed.
func TestSubmit_ScriptQuota(t *testing.T) {
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Limits.MaxUserScriptsMB = 1
	c.Configure(t, cluster)
	submit := func(fill string) error {
		req := handlertest.MinimalSubmit()
		req.Script = append(req.Script, strings.Repeat(fill, 600<<10)...)
		req.Jobs[0].Request.Batch.ScriptSize = 1
		return c.Call(t, 1000, api.MethodSubmit, req, &api.SubmitReply{})
	}
	if err := submit("a"); err != nil {
		t.Fatal(err)
	}
	index := c.Snapshot().Index()
	if err := submit("b"); err == nil || !strings.Contains(err.Error(), "limits.max_user_scripts") {
		t.Errorf("got %v, want an error that names limits.max_user_scripts", err)
	}
	if c.Snapshot().Index() != index {
		t.Error("the rejected job was proposed")
	}
}
