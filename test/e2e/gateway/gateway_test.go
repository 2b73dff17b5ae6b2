package gateway

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"regexp"
	"strings"
	"testing"

	"muster/api/pages"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// TestMain lets the test binary act as the exposed job.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "serve" {
		fmt.Println(http.ListenAndServe("127.0.0.1:"+os.Getenv("MUSTER_PORT"), http.HandlerFunc(serve)))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// serve responds with its port. At /stream, it then sends a line for each request for /push.
func serve(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/open" && (r.Header.Get("Authorization") != "Bearer "+os.Getenv("MUSTER_SECRET") || r.Header.Get("Cookie") != "") {
		w.WriteHeader(http.StatusTeapot)
		return
	}
	fmt.Fprintln(w, os.Getenv("MUSTER_PORT"))
	for r.URL.Path == "/stream" {
		w.(http.Flusher).Flush()
		select {
		case <-r.Context().Done():
			return
		case <-pushed:
			fmt.Fprintln(w, "pushed")
		}
	}
	if r.URL.Path == "/push" {
		pushed <- struct{}{}
	}
}

var pushed = make(chan struct{}, 1)

// site is a cluster with one exposed job.
type site struct {
	*cluster.Cluster
	t       testing.TB
	client  *http.Client
	owner   string
	job     string
	url     string
	token   string
	session pages.NewSession
}

func newSite(t testing.TB, controllers string) *site {
	owner, err := user.Lookup(cluster.OrdinaryUser(t))
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := cluster.SharedDir(t)
	if out, err := exec.Command("install", program, dir+"/job").CombinedOutput(); err != nil { // where the owner can run it
		t.Fatalf("%v: %s", err, out)
	}
	s := &site{Cluster: cluster.Up(t, "--nodes", "1", "--controllers", controllers), t: t, owner: owner.Username}
	s.client = &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(address) // browsers and curl resolve *.localhost by themselves
		return new(net.Dialer).DialContext(ctx, network, "127.0.0.1:"+port)
	}}}
	s.token = s.Token(t, owner.Username)
	s.job = s.RunAs(t, s.owner, dir, "sbatch", "--parsable", "--expose", "--wrap", "exec ./job serve")
	config, err := os.ReadFile(s.Dir + "/cluster.toml")
	if err != nil {
		t.Fatal(err)
	}
	s.url = strings.Replace(regexp.MustCompile(`http://\*\.localhost:\d+`).FindString(string(config)), "*", s.job+"-"+owner.Uid, 1)
	s.awaitStatus("the job is ready", s.token, http.StatusOK)
	return s
}

func (s *site) open(method, url, token, body string) *http.Response {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	r.Header.Set("Accept", "text/html")
	r.Header.Set(pages.SessionHeader, s.session.Secret)
	response, err := s.client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	return response
}

func (s *site) do(method, url, token, body string) (*http.Response, string) {
	s.t.Helper()
	response := s.open(method, url, token, body)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return response, string(text)
}

func (s *site) awaitStatus(event, token string, want int) {
	s.t.Helper()
	poll.Until(s.t, event, func() bool {
		response, _ := s.do("GET", s.url, token, "")
		return response.StatusCode == want
	})
}

func (s *site) expectStatus(who, token string, want int) {
	s.t.Helper()
	if response, body := s.do("POST", s.url, token, "{}"); response.StatusCode != want {
		s.t.Errorf("%s: got %s, %s; want %d", who, response.Status, body, want)
	}
}

// signIn does what a browser and the pages of the web interface do, and returns the addresses of the web interface and of the job.
func (s *site) signIn() (web, keyed string) {
	s.client.Jar, _ = cookiejar.New(nil)
	link, err := url.Parse(regexp.MustCompile(`http://\S+`).FindString(s.RunAs(s.t, s.owner, "/", "muster", "web")))
	if err != nil {
		s.t.Fatal(err)
	}
	fragment, _ := url.ParseQuery(link.Fragment)
	web = "http://" + link.Host
	post := func(path string, request, reply any) {
		encoded, _ := json.Marshal(request)
		if response, body := s.do("POST", web+path, "", string(encoded)); response.StatusCode != http.StatusOK || json.Unmarshal([]byte(body), reply) != nil {
			s.t.Fatalf("%s: got %s, %s", path, response.Status, body)
		}
	}
	post("/api/v1/session", pages.SignInRequest{Ticket: fragment.Get("ticket")}, &s.session)
	// An attacker's link has a host key that the attacker knows.
	known := strings.Replace(s.url, ".", "."+strings.Repeat("0", 32)+".", 1)
	page, _ := s.do("GET", known+"/lab?x=1", "", "")
	for range 2 {
		label, challenge, _ := strings.Cut(strings.TrimPrefix(page.Request.URL.Path, "/gateway/"), "/")
		query := page.Request.URL.Query()
		var next pages.GatewaySignIn
		post("/api/v1/session/gateway", pages.GatewaySignInRequest{Label: label, Challenge: challenge, HostKey: query.Get("host_key"), Next: query.Get("next")}, &next)
		page, _ = s.do("GET", next.URL, "", "")
	}
	if page.StatusCode != http.StatusOK || page.Request.URL.RequestURI() != "/lab?x=1" {
		s.t.Fatalf("the sign-in led to %s (%s)", page.Request.URL, page.Status)
	}
	for _, address := range []string{s.url, known} {
		if response, _ := s.do("POST", address, "", ""); response.StatusCode != http.StatusUnauthorized {
			s.t.Errorf("the cookies of %s, which other ports receive, got %s", address, response.Status)
		}
	}
	return web, "http://" + page.Request.URL.Host
}

func TestExposedJob(t *testing.T) {
	t.Parallel()
	s := newSite(t, "3")
	s.expectStatus("nobody", "", http.StatusUnauthorized)
	otherToken := ""
	if os.Getuid() == 0 {
		otherToken = s.Token(t, cluster.SecondUser(t))
		s.expectStatus("another user", otherToken, http.StatusNotFound)
	}

	web, keyed := s.signIn()
	s.do("DELETE", web+"/api/v1/session", "", "")
	poll.Until(t, "signing out ends the gateway's cookie", func() bool {
		response, _ := s.do("POST", keyed, "", "")
		return response.StatusCode == http.StatusUnauthorized
	})
	_, s.url = s.signIn()

	stream := s.open("GET", s.url+"/stream", s.token, "")
	defer stream.Body.Close()
	lines := bufio.NewScanner(stream.Body)
	lines.Scan()
	for _, controller := range []string{"ctld/1", "ctld/2", "ctld/3"} {
		s.Kill(controller)
		s.do("POST", s.url+"/push", s.token, "")
		if !lines.Scan() || lines.Text() != "pushed" {
			t.Fatalf("without %s, the stream has %q, %v", controller, lines.Text(), lines.Err())
		}
	}
	s.expectStatus("a browser during the outage", "", http.StatusOK)
	s.client.Jar = nil
	if otherToken != "" {
		s.expectStatus("another user during the outage", otherToken, http.StatusNotFound)
	}

	s.Start("")
	s.Kill("gateway")
	s.Start("gateway")
	s.awaitStatus("the gateway has restarted", s.token, http.StatusOK)
	s.Kill("ctld/1")
	s.MustRun("/", "scancel", s.job)
	s.awaitStatus("the route has ended", s.token, http.StatusNotFound)
}
