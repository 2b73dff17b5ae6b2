package rest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"iter"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/legacy"

	goclient "muster/api/client"
	v1 "muster/api/v1"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

const eventTimeout = time.Minute

var (
	router routers.Router // of /api/v1
	// succeeded holds the IDs of the operations that have returned a successful status.
	succeeded sync.Map
)

func TestMain(m *testing.M) {
	description, err := loadDescription()
	if err == nil {
		router, err = legacy.NewRouter(description) // also validates the description
	}
	if err != nil {
		log.Fatalf("OpenAPI description: %v", err)
	}
	code := m.Run()
	ranAll := flag.Lookup("test.run").Value.String() == "" && flag.Lookup("test.list").Value.String() == ""
	if code != 0 || !ranAll {
		os.Exit(code)
	}
	for _, path := range description.Paths.Map() {
		for _, op := range path.Operations() {
			if _, ok := succeeded.Load(op.OperationID); !ok {
				fmt.Printf("FAIL: no test calls the operation %s successfully\n", op.OperationID)
				code = 1
			}
		}
	}
	os.Exit(code)
}

// loadDescription returns the committed description, made strict so that a field which it lacks fails a test.
func loadDescription() (*openapi3.T, error) {
	description, err := openapi3.NewLoader().LoadFromFile("../../../api/v1/openapi.json")
	if err != nil {
		return nil, err
	}
	for _, schema := range description.Components.Schemas {
		schema.Value.WithoutAdditionalProperties()
	}
	return description, nil
}

// siteConfig takes the administrator's name and further keys of [policy], which may be followed by further
// tables.
const siteConfig = `
[[node]]
names = "n[1-4]"
cpus = 8
memory = 8000
gres = ["gpu:2"]
[policy]
administrators = [%q]
def_mem_per_cpu = 500
%s`

// site is a cluster of one controller and the nodes n1 to n4, with two GPUs each.
type site struct {
	*cluster.Cluster
	t   *testing.T
	url string
	dir string // writable by all users
	// admin is an administrator other than root.
	admin *client
}

// newSite starts a cluster. policy is appended to its [policy] table, and args go to muster dev up.
func newSite(t *testing.T, policy string, args ...string) *site {
	t.Helper()
	s := &site{t: t, dir: cluster.SharedDir(t)}
	config := filepath.Join(s.dir, "cluster.toml")
	if err := os.WriteFile(config, fmt.Appendf(nil, siteConfig, cluster.OrdinaryUser(t), policy), 0o644); err != nil {
		t.Fatal(err)
	}
	s.Cluster = cluster.Up(t, append([]string{"--controllers", "1", "--conf", config}, args...)...)
	s.url = s.URL()
	s.admin = s.newClient(t, cluster.OrdinaryUser(t))
	return s
}

// stranger returns the client of a second user, who has no privileges. It skips t without root.
func (s *site) stranger(t *testing.T) *client { return s.newClient(t, cluster.SecondUser(t)) }

// client makes requests and runs commands as one user.
type client struct {
	site  *site
	t     *testing.T
	user  string
	token string // "" sends no credentials
}

func (s *site) newClient(t *testing.T, user string) *client {
	return &client{site: s, t: t, user: user, token: s.Token(t, user)}
}

// run runs a command that must succeed in the site's directory.
func (c *client) run(name string, args ...string) string {
	c.t.Helper()
	return c.site.RunAs(c.t, c.user, c.site.dir, name, args...)
}

// sbatch submits a job and returns its ID.
func (c *client) sbatch(args ...string) string {
	c.t.Helper()
	return c.run("sbatch", append([]string{"--parsable"}, args...)...)
}

// awaitState waits until squeue shows a job in a state, such as RUNNING.
func (c *client) awaitState(id, state string) {
	c.t.Helper()
	poll.UntilWithin(c.t, eventTimeout, "job "+id+" to be "+state, func() bool { return c.run("squeue", "-h", "-t", "all", "-j", id, "-o", "%T") == state })
}

// newRequest returns an authenticated request for a path of the site. A body that is not a string is
// encoded as JSON.
func (c *client) newRequest(ctx context.Context, method, path string, body any) *http.Request {
	c.t.Helper()
	text, isText := body.(string)
	if !isText && body != nil {
		encoded, err := json.Marshal(body)
		if err != nil {
			c.t.Fatal(err)
		}
		text = string(encoded)
	}
	req, err := http.NewRequestWithContext(ctx, method, c.site.url+path, strings.NewReader(text))
	if err != nil {
		c.t.Fatal(err)
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	return req
}

// do sends a request and returns the response with its body. It validates a response of /api/v1.
func do(t *testing.T, req *http.Request) (*http.Response, []byte) {
	t.Helper()
	response, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	validate(t, req, response, body)
	return response, body
}

// validate checks a response against the OpenAPI description.
func validate(t *testing.T, req *http.Request, response *http.Response, body []byte) {
	t.Helper()
	route, params, err := router.FindRoute(req)
	if err != nil {
		return // not an operation of /api/v1
	}
	if response.StatusCode < 300 {
		succeeded.Store(route.Operation.OperationID, true)
	}
	err = openapi3filter.ValidateResponse(req.Context(), &openapi3filter.ResponseValidationInput{
		RequestValidationInput: &openapi3filter.RequestValidationInput{Request: req, PathParams: params, Route: route},
		Status:                 response.StatusCode,
		Header:                 response.Header,
		Body:                   io.NopCloser(bytes.NewReader(body)),
		Options:                &openapi3filter.Options{IncludeResponseStatus: true},
	})
	if err != nil {
		t.Errorf("%s %s: the response contradicts the OpenAPI description: %.600s", req.Method, req.URL.Path, err)
	}
}

// validatingTransport validates the responses that the Go client gets, other than streams.
type validatingTransport struct{ t *testing.T }

func (v validatingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(req)
	if err != nil || response.Header.Get("Content-Type") == "text/event-stream" {
		return response, err
	}
	body, err := io.ReadAll(response.Body)
	response.Body.Close()
	if err != nil {
		return nil, err
	}
	validate(v.t, req, response, body)
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, nil
}

// api returns the Go client of the user.
func (c *client) api() *goclient.Client {
	return must(goclient.New(goclient.Config{URLs: []string{c.site.url}, Token: c.token, Transport: validatingTransport{c.t}}))(c.t)
}

// must returns a function that returns value, or fails the test with err.
func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func collect[T any](t *testing.T, items iter.Seq2[T, error]) (all []T) {
	t.Helper()
	for item, err := range items {
		all = append(all, must(item, err)(t))
	}
	return all
}

func (c *client) getJob(id string) *v1.Job {
	c.t.Helper()
	return must(c.api().Job(c.t.Context(), id))(c.t)
}

func (c *client) getNode(name string) *v1.Node {
	c.t.Helper()
	return must(c.api().Node(c.t.Context(), name))(c.t)
}

// expect makes a request, checks its status and returns the response's body.
func (c *client) expect(status int, method, path string, body any) []byte {
	c.t.Helper()
	response, reply := do(c.t, c.newRequest(c.t.Context(), method, path, body))
	if response.StatusCode != status {
		c.t.Fatalf("%s %s as %s: got status %d, want %d: %.600s", method, path, c.user, response.StatusCode, status, reply)
	}
	return reply
}

// get fetches and decodes a document.
func get[T any](c *client, path string) T {
	c.t.Helper()
	var document T
	if err := json.Unmarshal(c.expect(http.StatusOK, http.MethodGet, path, nil), &document); err != nil {
		c.t.Fatalf("GET %s: %v", path, err)
	}
	return document
}

// serverEvent is a server-sent event.
type serverEvent struct{ id, name, data string }

// follow opens a stream of server-sent events, after lastEventID unless that is "". The returned function
// waits for the next event with a given name.
func (c *client) follow(path, lastEventID string) (next func(name string) serverEvent) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), eventTimeout)
	c.t.Cleanup(cancel)
	req := c.newRequest(ctx, http.MethodGet, path, nil)
	if lastEventID != "" {
		req.Header.Set("Last-Event-ID", lastEventID)
	}
	response, err := http.DefaultClient.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { response.Body.Close() })
	if kind := response.Header.Get("Content-Type"); response.StatusCode != http.StatusOK || kind != "text/event-stream" {
		c.t.Fatalf("GET %s: got status %d and type %q, want an event stream", path, response.StatusCode, kind)
	}
	if route, _, err := router.FindRoute(req); err == nil {
		succeeded.Store(route.Operation.OperationID, true)
	}
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, 4<<20)
	return func(name string) serverEvent {
		c.t.Helper()
		var event serverEvent
		for lines.Scan() {
			switch field, value, _ := strings.Cut(lines.Text(), ": "); field {
			case "id":
				event.id = value
			case "event":
				event.name = value
			case "data":
				event.data = value
			case "":
				if event.name == name {
					return event
				}
				event = serverEvent{}
			}
		}
		c.t.Fatalf("GET %s: the stream ended before the event %q: %v", path, name, lines.Err())
		return event
	}
}
