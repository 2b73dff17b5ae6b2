package ctld

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/ctld/http/httpauth"
	"muster/ctld/http/httprpc"
	"muster/ctld/http/web"
	"muster/ctld/service"
	"muster/internal/version"
	"muster/internal/wire"
)

// accessUsers are the users of testdata/access.txt, by their letters.
var accessUsers = map[rune]api.Caller{
	'u': alice,
	'c': {UID: 1002, GID: 1002, User: "bob"},
	'o': {UID: 1004, GID: 1004, User: "dave"},
	'a': administrator,
	's': {UID: 999, GID: 999, User: "muster"},
	'r': {User: "root"},
}

// accessTable is the content of testdata/access.txt.
type accessTable struct {
	holders map[[2]string]string // the users, by way and right
	rights  map[string][]string  // by RPC
	users   map[string]string    // by RPC
}

func readAccessTable(t *testing.T, isLab bool) accessTable {
	text, err := os.ReadFile("testdata/access.txt")
	if err != nil {
		t.Fatal(err)
	}
	table := accessTable{holders: map[[2]string]string{}, rights: map[string][]string{}, users: map[string]string{}}
	var columns []string
	for line := range strings.Lines(string(text)) {
		line, isForLab := strings.CutPrefix(line, "lab:")
		switch words := strings.Fields(line); {
		case len(words) == 0 || words[0] == "#" || isForLab && !isLab:
		case words[0] == "RIGHTS" || words[0] == "RPCS":
			columns = words[1:]
		case len(columns) > 0:
			for _, way := range words[len(columns):] {
				for i, right := range columns {
					table.holders[[2]string{way, right}] = words[i]
				}
			}
		default:
			for _, method := range words[2:] {
				table.rights[method], table.users[method] = strings.Split(words[0], ","), words[1]
			}
		}
	}
	return table
}

func (t accessTable) allows(method, way string, user rune) bool {
	isAmong := func(users string) bool { return users == "all" || strings.ContainsRune(users, user) }
	lacks := func(right string) bool { return !isAmong(t.holders[[2]string{way, right}]) }
	return isAmong(t.users[method]) && !slices.ContainsFunc(t.rights[method], lacks)
}

// accessSite is a cluster in which each user has a job on n1, and none on n2. In a lab, c1 is also a node.
type accessSite struct {
	*credentialSite
	follower *runningController // receives the calls, so that those for the leader are authorized twice
}

func newAccessSite(t *testing.T, isLab bool) *accessSite {
	s := &accessSite{credentialSite: &credentialSite{testCluster: newTestCluster(t, 3)}}
	text, err := os.ReadFile(s.file)
	s.check(errors.Join(err, os.WriteFile(s.file, append([]byte("user = 'muster'\n"), text...), 0o600)))
	s.appendConfig("[policy]\nadministrators = ['carol']\n")
	if isLab {
		s.appendConfig("[access]\nsubmit_on_nodes = true\n[[node]]\nnames = 'c1'\ncpus = 1\nmemory = '1G'\n")
	}
	s.start(s.names...)
	leader, followers := s.waitLeader()
	s.c, s.follower = leader, followers[0]
	s.admin = s.client(identity.Controller, "c1", leader.cfg.Name)

	for _, change := range []*api.AccountingChange{
		{Verb: "add", Entity: "account", Names: []string{"physics"}},
		{Verb: "add", Entity: "user", Names: []string{"bob"}, Set: []api.Pair{{Name: "account", Value: "physics"}}},
		{Verb: "add", Entity: "coordinator", Names: []string{"bob"}, Set: []api.Pair{{Name: "account", Value: "physics"}}},
		{Verb: "add", Entity: "user", Names: []string{"dave"}, Set: []api.Pair{{Name: "account", Value: "physics"}, {Name: "adminlevel", Value: "Operator"}}},
	} {
		change.Commit = true
		s.must(s.admin, administrator, api.Call{Method: api.MethodAccountingChange.Name}, change, new(api.AccountingChangeReply))
	}

	n1 := s.connectNode("n1", leader.cfg.Name)
	n1.ackConfig(s.testCluster)
	for letter, user := range accessUsers {
		var reply api.SubmitReply
		submit, request := newSubmit(byte(letter))
		s.must(s.admin, user, submit, request, &reply)
		n1.await(isLaunchOf(reply.Jobs[0]))
	}
	s.check(n1.stream.(interface{ CloseSend() error }).CloseSend()) // or commands to it would wait for an answer
	s.check(s.follower.catchUp(t.Context()))
	return s
}

// way makes a call for one user, and passes on the chunks of the response.
type way func(ctx context.Context, call *api.Call, onChunk func([]byte) error) *api.Error

// ways returns all ways in which a user's calls arrive. One is nil if the user cannot get its credential.
func (s *accessSite) ways(user api.Caller) map[string]way {
	ways := map[string]way{}
	token := s.userToken(user)
	for name, peer := range map[string]identity.Peer{
		"controller": {Role: identity.Controller, Name: "c1"},
		"login":      {Role: identity.Login, Name: "login"},
		"node":       {Role: identity.Compute, Name: "n1"},
		"idle-node":  {Role: identity.Compute, Name: "n2"},
		"remote":     {Role: identity.Remote, Name: "laptop"},
	} {
		for suffix, sender := range map[string]api.Sender{"": api.SenderCommand, "+job": api.SenderJob, "+gateway": api.SenderGateway, "+agent": api.SenderAgent, "+ctld": api.SenderController} {
			user.Sender = sender
			ways[name+suffix] = s.fromHost(peer, user, "")
		}
		ways[name+"+token"] = nil
		if token != "" {
			ways[name+"+token"] = s.fromHost(peer, api.Caller{User: "root", Sender: api.SenderController}, token) // the claim must not count
		}
	}
	user.Sender = api.SenderCommand
	for name, header := range s.httpCredentials(user) {
		ways[name] = nil
		if client := s.authenticate(header); client != nil {
			ways[name] = func(ctx context.Context, call *api.Call, onChunk func([]byte) error) *api.Error {
				end, _ := client.Transport(ctx, client.Caller, call, onChunk)
				return end.Err
			}
		}
	}
	return ways
}

// userToken returns "" for root, who gets none.
func (s *accessSite) userToken(user api.Caller) string {
	if user.UID == 0 {
		return ""
	}
	return userToken(s.t.(*testing.T), s.admin, user)
}

// fromHost does what serveCall does, but without its delay for a host that is often refused.
func (s *accessSite) fromHost(peer identity.Peer, claim api.Caller, token string) way {
	if peer.Role != identity.Controller {
		claim.Authority, claim.Host, claim.RootOf = api.AuthorityController, "c1", "n1" // these must not count
	}
	return func(ctx context.Context, call *api.Call, onChunk func([]byte) error) *api.Error {
		call.Token = token
		r, m := &service.Request{Call: *call, Caller: claim}, s.follower.methods[call.Method]
		if err := s.follower.authorizer.Authorize(ctx, peer, 1, r, m); err != nil {
			return err
		}
		stream := &callbackStream{ctx: ctx, onChunk: onChunk}
		s.follower.route(ctx, &pb.CallRequest{Call: wire.Encode(nil, call)}, r, m, stream)
		return stream.end.Err
	}
}

// httpCredentials returns the headers with which HTTP clients act as user.
func (s *accessSite) httpCredentials(user api.Caller) map[string]http.Header {
	withToken := func(token string) http.Header {
		return http.Header{"X-Slurm-User-Token": {token}, "X-Slurm-User-Name": {user.User}}
	}
	portal := api.TokenRequest{Role: api.PortalRole, Portal: "p"}
	privileged := api.TokenRequest{Role: api.PortalRole, Portal: "q", Privileged: true, Users: []string{"alice", "bob", "carol", "dave"}}
	return map[string]http.Header{
		"http":            withToken(""),
		"http+token":      withToken(s.userToken(user)),
		"http+session":    {"X-Muster-Session": {s.signIn(s.admin, user, user.User).Secret}},
		"http+portal":     withToken(s.createToken(s.admin, portal)),
		"http+privileged": withToken(s.createToken(s.admin, privileged)),
	}
}

// authenticate returns the client that HTTP handlers get for a request, or nil if it is refused.
func (s *accessSite) authenticate(header http.Header) (client *httprpc.Client) {
	s.check(s.follower.catchUp(s.t.Context()))
	r := httptest.NewRequest("GET", "https://c1/", nil)
	r.Header = header
	next := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { client = httprpc.FromContext(r.Context()) })
	s.follower.newAuthenticator().Require(next, func(http.ResponseWriter, *http.Request, int, *api.Error) {}).ServeHTTP(httptest.NewRecorder(), r)
	return client
}

// probe returns a request that reaches the method's check of permissions, and changes nothing that others depend on.
func (s *accessSite) probe(m service.Method, user api.Caller) []byte {
	update := func(key, name, field, value string) *api.UpdateRequest {
		return &api.UpdateRequest{Action: "update", Pairs: []api.Pair{{Name: key, Value: name}, {Name: field, Value: value}}}
	}
	request := map[string]wire.Message{
		api.MethodSetCrontab.Name:        &api.CrontabRequest{Text: "# empty\n"},
		api.MethodChangeService.Name:     &api.ServiceRequest{Create: true},
		api.MethodUpdateNode.Name:        update("NodeName", "n[1-2]", "Weight", "1"),
		api.MethodUpdatePartition.Name:   update("PartitionName", "debug", "State", "UP"),
		api.MethodUpdateReservation.Name: update("ReservationName", "none", "Duration", "1"),
		api.MethodAccountingChange.Name:  &api.AccountingChange{Verb: "add", Entity: "account"},
		api.MethodConfigure.Name:         &api.ConfigureRequest{Commit: true},
		api.MethodWebSession.Name:        &api.WebSessionRequest{End: [32]byte{1}},
		api.MethodLogLevel.Name:          &api.LogLevelRequest{Nodes: []string{"none"}},
		api.MethodCacheList.Name:         &api.CacheRequest{Filter: api.CacheFilter{UID: user.UID}},
		api.MethodCachePrune.Name:        &api.CacheRequest{Filter: api.CacheFilter{UID: user.UID}},
		api.MethodBundle.Name:            &api.BundleRequest{Node: "other"},
	}[m.Name]
	switch {
	case request != nil:
		return wire.Encode(nil, request)
	case m.NewRequest == nil:
		return []byte("{}")
	}
	return nil
}

// isAllowed reports whether a call gets past all checks of permissions.
func (s *accessSite) isAllowed(send way, m service.Method, user api.Caller) bool {
	if send == nil {
		return false
	}
	var err *api.Error
	s.waitFor(m.Name+" is answered", func() bool {
		ctx, cancel := context.WithCancel(s.t.Context())
		defer cancel()
		call := &api.Call{Method: m.Name, Body: s.probe(m, user), Version: version.Newest}
		err = send(ctx, call, func([]byte) error { return errors.New("one chunk is enough") })
		return err == nil || err.Kind != api.ErrUnavailable
	})
	if m.Name == api.MethodJoin.Name { // its handler refuses the empty join token, without Slurm's code
		return err.Errno != api.CodeDenied
	}
	return !err.IsDenial()
}

func TestAccess_OfEveryRPCIsAsInTheTable(t *testing.T) {
	t.Parallel()
	for name, isLab := range map[string]bool{"cluster": false, "lab": true} {
		t.Run(name, func(t *testing.T) {
			s, table := newAccessSite(t, isLab), readAccessTable(t, isLab)
			if diff := cmp.Diff(slices.Sorted(maps.Keys(s.c.methods)), slices.Sorted(maps.Keys(table.users))); diff != "" {
				t.Fatalf("the RPCs (-served +in testdata/access.txt):\n%s", diff)
			}
			for letter, user := range accessUsers {
				for name, send := range s.ways(user) {
					for _, m := range s.c.methods {
						if got, want := s.isAllowed(send, m, user), table.allows(m.Name, name, letter); got != want {
							t.Errorf("%s by %s as %c: allowed = %t, want %t", m.Name, name, letter, got, want)
						}
					}
				}
			}
		})
	}
}

// describedRoutes returns a method and a path for each operation in the OpenAPI descriptions of both APIs.
func describedRoutes(t *testing.T, h http.Handler) (routes [][2]string) {
	parameter := regexp.MustCompile(`\{.*?\}`)
	for _, prefix := range []string{"", "/api/v1"} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "https://c1"+prefix+"/openapi.json", nil))
		var description struct{ Paths map[string]map[string]any }
		if err := json.Unmarshal(w.Body.Bytes(), &description); err != nil || len(description.Paths) == 0 {
			t.Fatalf("%s/openapi.json: %v: %.200s", prefix, err, w.Body)
		}
		for path, operations := range description.Paths {
			for method := range operations {
				routes = append(routes, [2]string{strings.ToUpper(method), parameter.ReplaceAllString(path, "1")})
			}
		}
	}
	return routes
}

// openRoutes need no credential.
var openRoutes = []string{"GET /api/v1/openapi.json", "GET /api/v1/session/options", "POST /api/v1/session", "POST /api/v1/session/sso"}

// A route has no rights of its own: it needs a credential, and makes RPCs only as the caller that the table was checked with.
func TestAccess_EveryRouteActsAsItsCaller(t *testing.T) {
	t.Parallel()
	s := newAccessSite(t, true)
	routes := describedRoutes(t, s.c.webHandler())
	for name, header := range s.httpCredentials(administrator) {
		want, calls := s.authenticate(header), 0
		auth := s.c.authConfig()
		auth.ControllerTransport = func(context.Context, api.Caller, *api.Call, func([]byte) error) (*api.End, error) {
			return new(api.End), nil // signing out must not end the session
		}
		auth.UserTransport = func(_ context.Context, got api.Caller, call *api.Call, _ func([]byte) error) (*api.End, error) {
			calls++
			if want == nil || got.UID != want.Caller.UID || got.Authority != want.Caller.Authority || got.Sender != api.SenderCommand {
				t.Errorf("%s: %s is called as %+v", name, call.Method, got)
			}
			return &api.End{Err: api.Errorf(api.ErrDenied, "stop here")}, nil
		}
		cfg := s.c.webConfig()
		cfg.Auth = httpauth.New(auth)
		h := web.NewHandler(cfg)
		for _, route := range routes {
			if slices.Contains(openRoutes, route[0]+" "+route[1]) {
				continue
			}
			*cfg.Auth = *httpauth.New(auth) // with fresh rate limits
			ctx, cancel := context.WithCancel(t.Context())
			r := httptest.NewRequestWithContext(ctx, route[0], "https://c1"+route[1], strings.NewReader("{}"))
			r.Header = header.Clone()
			r.Header.Set("Content-Type", "application/json")
			w := &firstFlush{httptest.NewRecorder(), cancel}
			h.ServeHTTP(w, r)
			cancel()
			if (w.Code == http.StatusUnauthorized) != (want == nil) {
				t.Errorf("%s: %v: status %d", name, route, w.Code)
			}
		}
		if want != nil && calls == 0 {
			t.Errorf("%s: no route has made an RPC", name)
		}
		t.Logf("%s: %d routes made %d RPCs", name, len(routes), calls)
	}
}

// firstFlush ends an event stream once it has begun.
type firstFlush struct {
	*httptest.ResponseRecorder
	cancel context.CancelFunc
}

func (w *firstFlush) Flush() { w.cancel() }

// A job opens these files as its owner, so whoever chooses them can run programs as the owner.
func TestAccess_ChoosingAJobsFilesNeedsFullAuthority(t *testing.T) {
	t.Parallel()
	s := newAccessSite(t, true)
	ways := s.ways(administrator)
	for letter, owner := range map[rune]string{'a': "the caller", 'r': "root"} {
		var submitted api.SubmitReply
		submit, request := newSubmit(byte(letter) + 100)
		request.Jobs[0].Hold = true
		s.must(s.admin, accessUsers[letter], submit, request, &submitted)
		for name, want := range map[string]bool{"controller": true, "login": true, "login+token": false, "http+session": false, "http+portal": false, "node": false} {
			call := api.MethodUpdateJob.NewCall(&api.UpdateRequest{Pairs: []api.Pair{{Name: "JobId", Value: submitted.Jobs[0].String()}, {Name: "StdOut", Value: "/" + name}}})
			var reply api.ChangeReply
			err := ways[name](t.Context(), call, func(chunk []byte) error { return wire.Decode(chunk, &reply) })
			if err != nil || reply.HasDenial() == want || want && len(reply.Failures) > 0 {
				t.Errorf("a job of %s, by %s: got %v, %+v; want allowed = %t", owner, name, err, reply.Failures, want)
			}
		}
	}
}
