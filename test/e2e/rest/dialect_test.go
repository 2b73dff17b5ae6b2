package rest

import (
	"encoding/json"
	"net/http"
	"net/url"
	"path"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	v1 "muster/api/v1"
	"muster/test/framework/poll"
)

func TestBadInput_IsRefusedByName(t *testing.T) {
	t.Parallel()
	user := newSite(t, "").admin
	for _, tt := range []struct {
		request string
		body    any
		field   string
	}{
		{"POST jobs", `{"script": "#!/bin/sh", "gpus": 1}`, "body.gpus"},
		{"POST jobs", `{"script": "#!/bin/sh", "Name": "x"}`, "body.Name"},
		{"POST jobs", `{"script": "#!/bin/sh", "time_limit_seconds": "10"}`, "body.time_limit_seconds"},
		{"POST jobs", `{"script": "#!/bin/sh", "options": [1]}`, "body.options[0]"},
		{"POST jobs", `{"script": `, "body"},
		{"POST services", `{"name": "x", "job": {"script": "#!/bin/sh", "mem": 1}}`, "body.job.mem"},
		{"POST reservations", `{"name": "x", "nodes": "n1", "start_time": 1, "duration_seconds": 60}`, "body.start_time"},
		{"POST jobs/1/cancel", `{"signal": "USR1"}`, "body.signal"},
		{"POST jobs/1/cancel?signal=USR1", nil, "query.signal"},
		{"GET jobs?users=alice", nil, "query.users"},
		{"GET jobs?user=alice&user=bob", nil, "query.user"},
		{"GET jobs?user=alice;bob", nil, "query"},
		{"GET jobs?since=1798927399783", nil, "query.since"},
		{"GET jobs?array=4294967297", nil, "query.array"},
		{"GET events?cursor=x", nil, "query.cursor"},
	} {
		method, path, _ := strings.Cut(tt.request, " ")
		var got v1.Error
		err := json.Unmarshal(user.expect(http.StatusBadRequest, method, "/api/v1/"+path, tt.body), &got)
		if err != nil || got.Code != v1.CodeInvalid || len(got.Fields) != 1 || got.Fields[0].Field != tt.field || !strings.Contains(got.Detail, tt.field) {
			t.Errorf("%s %v: got %+v and %v, want an error about %s", tt.request, tt.body, got, err, tt.field)
		}
	}
}

func TestDocuments(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	var id string
	for range 2 {
		id = s.admin.sbatch("-wn1", "--no-requeue", "--wrap", "echo ready; sleep 600")
		poll.Until(t, "the job's output", func() bool { return get[v1.JobOutput](s.admin, "/api/v1/jobs/"+id+"/output").Text != "" })
	}
	s.admin.run("scontrol", "update", "nodename=n1", "state=down", "reason=fan")
	must(s.admin.api().Wait(t.Context(), "1"))(t)
	must(s.admin.api().Wait(t.Context(), id))(t)
	s.admin.expect(http.StatusCreated, http.MethodPost, "/api/v1/services", v1.ServiceCreation{
		Name: "chat", Job: v1.JobSubmission{Script: "#!/bin/sh\nsleep 600", WorkingDirectory: s.dir, Options: []string{"-wn1"}},
	})
	// The cluster keeps changing for a while, and two reads agree only if it stood still between them.
	eventuallyEqual := func(what string, a, b func() any, options ...cmp.Option) {
		t.Helper()
		poll.Until(t, what, func() bool {
			diff := cmp.Diff(a(), b(), options...)
			if diff != "" {
				t.Logf("%s:\n%s", what, diff)
			}
			return diff == ""
		})
	}

	description := must(loadDescription())(t)
	for _, tt := range []struct{ command, arg, path string }{
		{"controllers list", "", "controllers"},
		{"health", "", "health"},
		{"incidents", "", "incidents"},
		{"incidents", id, "incidents?job=" + id},
		{"quota", "", "quotas"},
		{"quota --budgets", "", "budgets"},
		{"service list", "", "services"},
		{"service show", "chat", "services/chat"},
		{"top", "", "telemetry"},
		{"why", id, "jobs/" + id + "/why"},
	} {
		eventuallyEqual("muster "+tt.command+" to print the document of "+tt.path,
			func() any { return s.admin.printed(description, tt.command, tt.arg) },
			func() any { return get[any](s.admin, "/api/v1/"+tt.path) },
			cmpopts.IgnoreMapEntries(func(name string, _ any) bool { return name == "time" }))
	}

	for _, path := range []string{"jobs", "nodes", "incidents", "events"} {
		if get[v1.List[any]](s.admin, "/api/v1/"+path+"?limit=1").NextCursor == "" {
			t.Errorf("%s has only one page", path)
		}
		eventuallyEqual("the pages of "+path+" to add up to the list",
			func() any { return s.admin.allItems(path + "?limit=1") }, func() any { return s.admin.allItems(path + "?limit=500") })
	}
}

// printed returns what a command prints with --json, and checks it against the description.
func (c *client) printed(description *openapi3.T, command, args string) (document any) {
	c.t.Helper()
	if err := json.Unmarshal([]byte(c.run("muster", strings.Fields(command+" --json "+args)...)), &document); err != nil {
		c.t.Fatal(err)
	}
	ref := description.Extensions["x-commands"].(map[string]any)["muster "+command].(map[string]any)["$ref"].(string)
	if err := description.Components.Schemas[path.Base(ref)].Value.VisitJSON(document); err != nil {
		c.t.Errorf("muster %s contradicts the OpenAPI description: %.600s", command, err)
	}
	return document
}

func (c *client) allItems(query string) (items []any) {
	c.t.Helper()
	for cursor := ""; ; {
		page := get[v1.List[any]](c, "/api/v1/"+query+"&cursor="+url.QueryEscape(cursor))
		items = append(items, page.Items...)
		if cursor = page.NextCursor; cursor == "" {
			return items
		}
	}
}
