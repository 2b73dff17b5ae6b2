package gateway

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"muster/api"
	"muster/internal/budget"
	"muster/job"
	"muster/test/framework/poll"
)

const withKey = "Authorization: Bearer " + chatKey

func TestProxy_ReplacesCredentials(t *testing.T) {
	f := newFixture(t, echo)
	_, got := f.do("POST", chatOrigin+"/a%2Fb?x=1;y", "body", withKey, "X-Api-Key: "+chatKey, "X-SLURM-USER-TOKEN: t", "Connection: Authorization",
		"Cookie: _xsrf=1; muster_session_ab=2; __Host-muster_gateway_flow=3; theme=dark", "X-Forwarded-For: 10.9.9.9", "X-Forwarded-Prefix: /x", "Accept-Encoding: br", "User-Agent: test")
	want := `POST chat-1000.svc.example.org/a%2Fb?x=1;y
Accept-Encoding: br
Authorization: Bearer secret1
Content-Length: 4
Cookie: _xsrf=1; theme=dark
User-Agent: test
X-Forwarded-For: 127.0.0.1
X-Forwarded-Host: chat-1000.svc.example.org
X-Forwarded-Proto: https
body`
	if got = strings.ReplaceAll(got, "\r", ""); got != want {
		t.Errorf("the replica got\n%s\nwant\n%s", got, want)
	}
	if _, got := f.do("GET", chatOrigin, "", f.cookie(nil), "Authorization: token page"); strings.Contains(got, "Cookie") || !strings.Contains(got, "Bearer secret1") {
		t.Errorf("from a browser, the replica got\n%s", got)
	}
}

func setsCookies(w http.ResponseWriter, r *http.Request) {
	w.Header()["Set-Cookie"] = []string{
		"a=1; Path=/; dOmAiN =example.org; HttpOnly", "__Host-muster_gateway=x", " muster_session_ab=x; Domain=example.org", "=muster_gateway=x", "b=2",
	}
	w.Header().Set("Clear-Site-Data", `"cookies"`)
	w.Header().Set("Location", "/next")
	echo(w, r)
}

func TestProxy_ConfinesCookies(t *testing.T) {
	response, _ := newFixture(t, setsCookies).do("GET", chatOrigin, "", withKey)
	if got := response.Header.Values("Set-Cookie"); !slices.Equal(got, []string{"a=1; Path=/; HttpOnly", "b=2"}) || response.Header.Get("Clear-Site-Data") != "" {
		t.Errorf("got %q", response.Header)
	}
}

func TestProxy_PathsAreForBearersAndSandboxed(t *testing.T) {
	f := newFixture(t, setsCookies)
	f.update(&api.RouteUpdate{Settings: &api.GatewaySettings{URL: "https://svc.example.org", WebURL: "https://muster.example.org"}})
	for path, want := range map[string]string{"": "/", "/": "/", "/v1/a%2Fb?q": "/v1/a%2Fb?q", "/../other-1": "/../other-1"} {
		response, got := f.do("GET", "https://svc.example.org/chat-1000"+path, "", withKey, "Cookie: a=1")
		if !strings.HasPrefix(got, "GET svc.example.org"+want+"\r") || strings.Contains(got, "Cookie") || !strings.Contains(got, "X-Forwarded-Prefix: /chat-1000") {
			t.Errorf("%q: the replica got\n%s", path, got)
		}
		if h := response.Header; h.Get("Content-Security-Policy") != "sandbox" || h.Get("Set-Cookie") != "" || h.Get("Location") != "https://svc.example.org/chat-1000/next" {
			t.Errorf("%q: got %q", path, h)
		}
	}
	if got := f.status("https://svc.example.org/chat-1000/", f.cookie(nil), "Sec-Fetch-Dest: document"); got != http.StatusUnauthorized {
		t.Errorf("a browser got status %d", got)
	}
}

func TestProxy_RedirectsToOwnHostStayWithinTheService(t *testing.T) {
	f := newFixture(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", r.Header.Get("Redirect-To"))
		w.WriteHeader(http.StatusTemporaryRedirect)
	})
	check := func(address string, cases map[string]string) {
		for location, want := range cases {
			response, _ := f.do("POST", address+"/v1/a", "", withKey, "Redirect-To: "+location)
			if got := response.Header.Get("Location"); got != want {
				t.Errorf("%s became %q, want %q", location, got, want)
			}
		}
	}
	check(chatOrigin, map[string]string{
		"b/?x=%2F#y": chatOrigin + "/v1/b/?x=%2F#y",
		"/a%2Fb":     chatOrigin + "/a%2Fb",
		"http://chat-1000.svc.example.org:9999/x": chatOrigin + "/x",
		"//a.CHAT-1000.svc.example.org./x":        chatOrigin + "/x",
		"https://id.example.com/login?next=/":     "https://id.example.com/login?next=/",
		"vscode://open":                           "vscode://open",
	})
	const address = "https://svc.example.org/chat-1000"
	f.update(&api.RouteUpdate{Settings: &api.GatewaySettings{URL: "https://svc.example.org"}})
	check(address, map[string]string{
		"/chat-1000/a%2Fb":                     address + "/a%2Fb",
		"/a%2Fb":                               address + "/a%2Fb",
		"/../12-1001/api":                      address + "/12-1001/api",
		"../../12-1001/api":                    address + "/12-1001/api",
		"https://svc.example.org/12-1001/api":  address + "/12-1001/api",
		"https://svc.example.org:6820/api/v1":  address + "/api/v1",
		"/chat-1000/%2e%2e/12-1001":            "",
		"https:/12-1001":                       "",
		"https://svc\u3002example.org/12-1001": "",
	})
	const elsewhere = "https://evil.example/back"
	for _, c := range []struct{ user, location, want string }{
		{"alice", elsewhere, elsewhere}, {"carol", elsewhere, ""}, {"carol", "/b", address + "/b"},
	} {
		if response, _ := f.do("GET", address+"/a", "", f.bearer(c.user), "Redirect-To: "+c.location); response.Header.Get("Location") != c.want {
			t.Errorf("%s was sent from %s to %q, want %q", c.user, c.location, response.Header.Get("Location"), c.want)
		}
	}
}

func TestProxy_UpgradesOnlyToWebSocket(t *testing.T) {
	f := newFixture(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			t.Errorf("the replica got %q", r.Header)
		}
		w.Header().Set("Connection", "Upgrade")
		w.Header().Set("Upgrade", "h2c")
		w.WriteHeader(http.StatusSwitchingProtocols)
	})
	if got := f.open("GET", chatOrigin, "", withKey, "Connection: Upgrade", "Upgrade: h2c").StatusCode; got != http.StatusBadGateway {
		t.Errorf("got status %d", got)
	}
}

func TestProxy_OtherOriginsCannotReadTheBrowsersCache(t *testing.T) {
	f := newFixture(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Access-Control-Allow-Origin", "*") })
	response, _ := f.do("GET", chatOrigin, "", f.cookie(nil))
	if h := response.Header; h.Get("Access-Control-Allow-Origin") != "" || h.Get("Cross-Origin-Resource-Policy") != "same-origin" {
		t.Errorf("got %q", h)
	}
}

func TestProxy_PicksFewestOpenRequestsAndReportsThem(t *testing.T) {
	f := newFixture(t, hold, hold)
	var streams []*http.Response
	open := func() string {
		response := f.open("GET", chatOrigin, "", withKey)
		if line, err := bufio.NewReader(response.Body).ReadString('\n'); line != "first\n" {
			t.Fatalf("the stream begins with %q, %v", line, err)
		}
		streams = append(streams, response)
		return response.Header.Get("Replica")
	}
	awaitLoad := func(want string) {
		t.Helper()
		poll.Until(t, "the load is "+want, func() bool {
			loads, _ := f.server.table.takeLoad()
			slices.SortFunc(loads, func(a, b api.ReplicaLoad) int { return cmp.Compare(a.Job, b.Job) })
			return fmt.Sprint(loads) == want
		})
	}
	if got := open() + open() + open() + open(); got != "1212" {
		t.Fatalf("the requests went to %s", got)
	}
	streams[1].Body.Close()
	streams[3].Body.Close()
	awaitLoad("[{1 2 2 true} {2 0 0 true}]")
	if got := open() + open(); got != "22" {
		t.Fatalf("with replica 2 idle, the requests went to %s", got)
	}

	f.route.Replicas = f.route.Replicas[1:]
	f.update(&api.RouteUpdate{})
	if got := open(); got != "2" {
		t.Fatalf("a request went to the retired replica %s", got)
	}
	awaitLoad("[{1 2 2 false} {2 3 3 true}]")
	streams[0].Body.Close()
	streams[2].Body.Close()
	awaitLoad("[{2 3 3 true}]")
}

func TestProxy_RetriesBodyAfterFailedDial(t *testing.T) {
	f := newFixture(t, nil, nil, echo)
	body := strings.Repeat("x", 1<<20)
	if response, got := f.do("POST", chatOrigin, body, withKey); !strings.HasSuffix(got, "\n"+body) || !strings.Contains(got, "secret3") {
		t.Errorf("got %s, %.200s", response.Status, got)
	}
}

func TestProxy_DoesNotRepeatReceivedRequest(t *testing.T) {
	var received atomic.Int32
	crash := func(http.ResponseWriter, *http.Request) {
		received.Add(1)
		panic(http.ErrAbortHandler)
	}
	f := newFixture(t, crash, crash)
	for _, method := range []string{"POST", "GET"} {
		if response, _ := f.do(method, chatOrigin, "", withKey); response.StatusCode != http.StatusBadGateway || received.Swap(0) != 1 {
			t.Errorf("%s: got %s, or the request was repeated", method, response.Status)
		}
	}
}

func TestProxy_RepeatsGetWhenItsNodeGoesSilent(t *testing.T) {
	received := make(chan struct{})
	f := newFixture(t, func(_ http.ResponseWriter, r *http.Request) {
		close(received)
		<-r.Context().Done()
	}, echo)
	go func() {
		<-received
		route := f.route
		route.Replicas, route.Silent = route.Replicas[1:], []job.ID{1}
		f.server.table.apply(&api.RouteUpdate{Routes: []api.Route{route}}, false)
	}()
	if response, got := f.do("GET", chatOrigin, "", withKey); !strings.Contains(got, "secret2") {
		t.Errorf("got %s, %.200s", response.Status, got)
	}
	<-received
}

func TestProxy_SaysWhyNoReplicaAnswers(t *testing.T) {
	f := newFixture(t, nil)
	if response, got := f.do("GET", chatOrigin, "", withKey); response.StatusCode != 503 || !strings.Contains(got, "no reachable replica: job 1 on n1") {
		t.Errorf("got %s, %s", response.Status, got)
	}
	f.route.Replicas = nil
	f.route.Reason = "job 2 is pending"
	f.update(&api.RouteUpdate{})
	want := `{"error":{"code":"service_unavailable","message":"chat-1000 has no ready replica: job 2 is pending","type":"gateway_error"}}` + "\n"
	if response, got := f.do("GET", chatOrigin, "", withKey); response.StatusCode != 503 || got != want {
		t.Errorf("got %s, %s", response.Status, got)
	}
}

func TestProxy_PassesWebSocketUntilKeyIsRevoked(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		io.Copy(conn, conn)
	})
	socket := f.open("GET", chatOrigin, "", withKey, "Connection: Upgrade", "Upgrade: websocket").Body.(io.ReadWriter)
	fmt.Fprintln(socket, "ping")
	reader := bufio.NewReader(socket)
	if line, err := reader.ReadString('\n'); line != "ping\n" {
		t.Fatalf("got %q, %v", line, err)
	}
	f.route.Keys = nil
	f.update(&api.RouteUpdate{})
	if rest, _ := io.ReadAll(reader); len(rest) > 0 {
		t.Errorf("got %q", rest)
	}
}

func TestProxy_OneCallerCannotTakeAllMemory(t *testing.T) {
	f := newFixture(t, hold)
	f.server.memory = budget.NewPool(func() int64 { return 8 * requestCost })
	var got []int
	for range 5 {
		got = append(got, f.open("GET", chatOrigin, "", withKey).StatusCode)
	}
	got = append(got, f.open("GET", chatOrigin, "", f.bearer("alice")).StatusCode)
	if want := []int{200, 200, 200, 200, 429, 200}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestProxy_VisitorsBrowserCannotSpendTheirShare(t *testing.T) {
	f := newFixture(t, hold)
	f.server.memory = budget.NewPool(func() int64 { return 8 * requestCost })
	asCarol := f.cookie(func(grant *api.GatewayGrant) { grant.User = job.Owner{UID: uids["carol"], User: "carol"} })
	var got []int
	for range 5 {
		got = append(got, f.open("GET", chatOrigin, "", asCarol).StatusCode)
	}
	got = append(got, f.open("GET", chatOrigin, "", f.bearer("carol")).StatusCode)
	if want := []int{200, 200, 200, 200, 429, 200}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestEndpoints_OmitSecrets(t *testing.T) {
	_, got := newFixture(t, echo).do("GET", chatOrigin+"/.muster/endpoints", "", withKey)
	if want := `{"endpoints":[{"job_id":1,"node":"n1","port":0,"open_requests":0}]}` + "\n"; got != want {
		t.Errorf("got %s", got)
	}
}

func TestMetrics_NameServicesOnlyToTrustedClients(t *testing.T) {
	f := newFixture(t, echo)
	f.status(chatOrigin, withKey)
	f.status("https://guess-1.svc.example.org")
	for _, c := range []struct {
		client, host string
		settings     api.GatewaySettings
		want         string
	}{
		{"127.0.0.1", "localhost", api.GatewaySettings{NamesRoutes: true}, `requests_total{code="200",service="chat-1000"} 1`},
		{"10.0.0.1", "login", api.GatewaySettings{NamesRoutes: true, TrustedNetworks: []string{"10.0.0.0/8"}}, `ready_replicas{service="chat-1000"} 1`},
		{"10.0.0.1", "login", api.GatewaySettings{NamesRoutes: true}, `requests_total{code="200",service=""} 1`},
		{"127.0.0.1", "rebound.example", api.GatewaySettings{NamesRoutes: true}, `refused_requests_total{code="401"} 1`},
		{"127.0.0.1", "localhost", api.GatewaySettings{}, `ready_replicas{service=""} 1`},
		{"127.0.0.1", "localhost", api.GatewaySettings{NoMetrics: true}, "metrics is false"},
	} {
		f.update(&api.RouteUpdate{Settings: &c.settings})
		r := httptest.NewRequest("GET", "http://"+c.host+"/metrics", nil)
		r.RemoteAddr = c.client + ":1"
		var got string
		poll.Until(t, "the metrics have "+c.want, func() bool {
			w := httptest.NewRecorder()
			f.server.metrics.handler().ServeHTTP(w, r)
			got = w.Body.String()
			return strings.Contains(got, c.want)
		})
		if strings.Contains(got, "guess") || strings.Contains(got, "chat") != strings.Contains(c.want, "chat") {
			t.Errorf("%+v: got\n%s", c, got)
		}
	}
}

func TestTable_FirstUpdateReplacesRoutesAndKeepsOpenRequests(t *testing.T) {
	f := newFixture(t, hold)
	f.update(&api.RouteUpdate{Routes: []api.Route{{Label: "gone-1"}}})
	f.open("GET", chatOrigin, "", withKey)
	f.server.table.apply(&api.RouteUpdate{Routes: []api.Route{f.route}, Index: 11}, true)
	if loads, _ := f.server.table.takeLoad(); fmt.Sprint(loads) != "[{1 1 1 true}]" || f.server.table.lookUp("gone-1") != nil {
		t.Errorf("got load %v and route %v", loads, f.server.table.lookUp("gone-1"))
	}
}
