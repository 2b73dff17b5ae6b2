package identity

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func newTestAuthority(t testing.TB, cluster string) *Authority {
	t.Helper()
	a, err := NewAuthority(cluster, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func issue(t testing.TB, a *Authority, role Role, name string, now time.Time) *Identity {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "certs")
	if err := a.Issue(dir, role, name, now); err != nil {
		t.Fatal(err)
	}
	id, err := Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// handshake connects a TLS client to a server over loopback and returns the error of each side.
func handshake(t *testing.T, server, client *tls.Config) (serverErr, clientErr error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	serverDone := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err == nil {
			defer conn.Close()
			err = tls.Server(conn, server).Handshake()
		}
		serverDone <- err
	}()
	conn, err := tls.Dial("tcp", l.Addr().String(), client)
	if err == nil {
		defer conn.Close()
		_, err = conn.Read(make([]byte, 1)) // the server's rejection arrives after the handshake
		if err != nil && !strings.Contains(err.Error(), "tls:") {
			err = nil // the server accepted us and closed the connection
		}
	}
	return <-serverDone, err
}

func TestServerConfig_VerifiesClients(t *testing.T) {
	ours := newTestAuthority(t, "ours")
	theirs := newTestAuthority(t, "theirs")
	sameName := newTestAuthority(t, "ours")
	now := time.Now()
	server := issue(t, ours, Controller, "c1", now)
	anyRole := []Role{Controller, Compute, Login}
	for name, c := range map[string]struct {
		client *Identity
		roles  []Role
		why    string // expected error text; "" if accepted
	}{
		"controller":                        {issue(t, ours, Controller, "c2", now), []Role{Controller}, ""},
		"compute node, any role allowed":    {issue(t, ours, Compute, "n1", now), anyRole, ""},
		"login host, any role allowed":      {issue(t, ours, Login, "login", now), anyRole, ""},
		"compute node, controller required": {issue(t, ours, Compute, "n1", now), []Role{Controller}, "wrong role"},
		"login host, controller required":   {issue(t, ours, Login, "login", now), []Role{Controller}, "wrong role"},
		"another cluster":                   {issue(t, theirs, Controller, "c1", now), anyRole, "unknown authority"},
		"other cluster with the same name":  {issue(t, sameName, Controller, "c1", now), anyRole, "unknown authority"},
		"expired certificate":               {issue(t, ours, Controller, "c3", now.AddDate(-11, 0, 0)), anyRole, "expired"},
		"certificate not yet valid":         {issue(t, ours, Controller, "c3", now.AddDate(0, 0, 2)), anyRole, "not yet valid"},
	} {
		t.Run(name, func(t *testing.T) {
			// Disable the client's verification; only the server's is under test.
			config := c.client.ClientConfig(nil, Controller)
			config.VerifyConnection = nil
			err, _ := handshake(t, server.ServerConfig(nil, c.roles...), config)
			checkRefusal(t, err, c.why)
		})
	}
	t.Run("no certificate", func(t *testing.T) {
		err, _ := handshake(t, server.ServerConfig(nil, anyRole...), &tls.Config{InsecureSkipVerify: true})
		if err == nil {
			t.Error("client was accepted")
		}
	})
	t.Run("TLS 1.2", func(t *testing.T) {
		config := issue(t, ours, Login, "login", now).ClientConfig(nil, Controller)
		config.MinVersion = tls.VersionTLS12
		config.MaxVersion = tls.VersionTLS12
		if err, _ := handshake(t, server.ServerConfig(nil, anyRole...), config); err == nil {
			t.Error("client was accepted")
		}
	})
}

func TestClientConfig_VerifiesServer(t *testing.T) {
	ours := newTestAuthority(t, "ours")
	theirs := newTestAuthority(t, "theirs")
	now := time.Now()
	client := issue(t, ours, Login, "login", now)
	for name, c := range map[string]struct {
		server *Identity
		why    string
	}{
		"a controller":                 {issue(t, ours, Controller, "c1", now), ""},
		"compute node as server":       {issue(t, ours, Compute, "n1", now), "incompatible key usage"},
		"another cluster's controller": {issue(t, theirs, Controller, "c1", now), "unknown authority"},
	} {
		t.Run(name, func(t *testing.T) {
			config := c.server.ServerConfig(nil, Login)
			config.VerifyConnection = nil
			_, err := handshake(t, config, client.ClientConfig(nil, Controller))
			checkRefusal(t, err, c.why)
		})
	}
}

func checkRefusal(t *testing.T, err error, want string) {
	t.Helper()
	switch {
	case want == "" && err != nil:
		t.Errorf("refused: %v", err)
	case want != "" && (!errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), want)):
		t.Errorf("got %v, want ErrRefused containing %q", err, want)
	}
}

func TestAuthority_SaveAndLoad(t *testing.T) {
	dir := t.TempDir()
	a := newTestAuthority(t, "ours")
	if err := a.Save(dir); err != nil {
		t.Fatal(err)
	}
	reloaded, err := LoadAuthority(dir)
	if err != nil || reloaded.Cluster() != "ours" {
		t.Fatalf("got %v, %v", reloaded, err)
	}
	// Daemons of the original CA accept certificates issued by the reloaded one.
	err, _ = handshake(t, issue(t, a, Controller, "c1", time.Now()).ServerConfig(nil, Login),
		issue(t, reloaded, Login, "login", time.Now()).ClientConfig(nil, Controller))
	if err != nil {
		t.Error(err)
	}
	key := filepath.Join(dir, "ca-key.pem")
	if info, err := os.Stat(key); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("key file: got %v, %v; want mode 0600", info, err)
	}
	if err := os.Chmod(key, 0o640); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadAuthority(dir); err == nil || !strings.Contains(err.Error(), "0600") {
		t.Errorf("group-readable key: got %v, want an error that mentions 0600", err)
	}
}

func TestAuthority_RejectsInvalidNames(t *testing.T) {
	a := newTestAuthority(t, "ours")
	for _, name := range []string{"", "a/b", "../c", "n 1", "controller/c1", "ä", "a%2fb", "a?b"} {
		if err := a.Issue(t.TempDir(), Compute, name, time.Now()); err == nil {
			t.Errorf("name %q was accepted", name)
		}
	}
	if err := a.Issue(t.TempDir(), "king", "n1", time.Now()); err == nil {
		t.Error("an unknown role was accepted")
	}
	if _, err := NewAuthority("a/b", time.Now()); err == nil {
		t.Error("a cluster name with a slash was accepted")
	}
}
