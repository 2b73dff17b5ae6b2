package query

import (
	"testing"

	"muster/conf/settings"
	"muster/ctld/service"
	"muster/test/framework/handlertest"
)

type twoControllers struct{ *handlertest.Core }

func (twoControllers) Controllers() []service.Controller {
	return []service.Controller{{Name: "c1", Address: "one:6817"}, {Name: "c2", Address: "two:6817"}}
}

func TestPing_HasURLsUnlessTheControllersShareOne(t *testing.T) {
	for public, want := range map[string]string{"": "https://one:6820", "https://muster.example.org": ""} {
		c := twoControllers{handlertest.New(t)}
		cluster := *c.Snapshot().Cluster()
		cluster.HTTP.PublicURL = public
		cluster.HTTP.Endpoints = []settings.HTTPEndpoint{{Controller: "c1", Port: 6820}}
		c.Configure(t, cluster)
		reply, err := ping(t.Context(), c, &service.Request{}, nil)
		if err != nil || reply.Controllers[0].URL != want || reply.Controllers[1].URL != "" {
			t.Errorf("public URL %q: got %+v, %v; want %q for c1 and none for c2", public, reply, err, want)
		}
	}
}
