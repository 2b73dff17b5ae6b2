package jobs

import (
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/job"
	"muster/test/framework/handlertest"
)

func TestPinImage(t *testing.T) {
	core := handlertest.New(t, Methods(), admit.Methods())
	id := core.RunJob(t, "n1")
	owner := core.Snapshot().Job(id).Owner.UID
	first := "sha256:" + strings.Repeat("a", 64)
	second := "sha256:" + strings.Repeat("b", 64)
	for _, tc := range []struct {
		name           string
		uid            uint32
		digest, want   string
		fails, commits bool
	}{
		{name: "ask before the pin", uid: owner},
		{name: "other user", uid: owner + 1, digest: first, fails: true},
		{name: "malformed digest", uid: owner, digest: "sha256:../x", fails: true},
		{name: "first proposal", uid: owner, digest: first, want: first, commits: true},
		{name: "later proposal", uid: owner, digest: second, want: first},
		{name: "root asks", uid: 0, fails: true},
		{name: "other user asks", uid: owner + 1, fails: true},
	} {
		before := core.Snapshot()
		request := &api.PinImageRequest{Job: id, Pin: job.ImagePin{Reference: "registry.example.com/image:1", Digest: tc.digest}}
		var reply api.PinImageReply
		err := core.Call(t, tc.uid, api.MethodPinImage, request, &reply)
		committed := core.Snapshot() != before
		if (err != nil) != tc.fails || reply.Digest != tc.want || committed != tc.commits {
			t.Errorf("%s: got digest %q, error %v, committed %t", tc.name, reply.Digest, err, committed)
		}
	}
}
