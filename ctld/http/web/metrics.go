package web

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"muster/conf/settings"
	"muster/ctld/read/metrics"
	"muster/ctld/service"
	"muster/state"
)

// metricsServer serves the metrics and Prometheus' HTTP service discovery.
type metricsServer struct {
	core  service.Core
	cache *renderCache
}

// handleMetrics adds the endpoints for Prometheus to mux.
func handleMetrics(mux *http.ServeMux, cfg Config) {
	s := &metricsServer{core: cfg.Core, cache: newRenderCache()}
	handle := func(path string, serve http.HandlerFunc) {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
			if s.core.Snapshot().Cluster().Access.NoMetrics {
				http.Error(w, "metrics is false in [access] of cluster.toml", http.StatusForbidden)
				return
			}
			serve(w, r)
		})
	}
	for _, endpoint := range cfg.Metrics {
		handle(endpoint.Path, func(w http.ResponseWriter, r *http.Request) {
			s.serveMetrics(w, r, endpoint)
		})
	}
	handle("/sd/controllers", func(w http.ResponseWriter, r *http.Request) {
		s.serveTargets(w, r, func() []targetGroup {
			return controllerTargets(s.core.Snapshot().Cluster(), s.core.Controllers(), cfg.Name, cfg.Address)
		})
	})
	handle("/sd/nodes", s.serveNodeTargets)
}

// privateData returns the PrivateData categories that are hidden from the client of r.
func privateData(r *http.Request, cluster *settings.Cluster) []string {
	if cluster.HTTP.IgnorePrivateData && isTrusted(r, cluster) {
		return nil
	}
	return cluster.Policy.Permissions.PrivateData
}

func (s *metricsServer) serveMetrics(w http.ResponseWriter, r *http.Request, endpoint metrics.Endpoint) {
	cluster := s.core.Snapshot().Cluster()
	if endpoint.NamesUsers && !isTrusted(r, cluster) {
		http.Error(w, endpoint.Path+" names users; add this client to http_trusted_networks in cluster.toml", http.StatusForbidden)
		return
	}
	private := privateData(r, cluster)
	// The body may be reused for other clients, so it must be complete even if this one has left.
	ctx := context.WithoutCancel(r.Context())
	s.serve(w, r, metrics.ContentType, private, func(body io.Writer) error {
		return endpoint.Write(ctx, body, private)
	})
}

func (s *metricsServer) serveNodeTargets(w http.ResponseWriter, r *http.Request) {
	if slices.Contains(privateData(r, s.core.Snapshot().Cluster()), "nodes") {
		http.Error(w, "private_data hides the nodes; see http_ignore_private_data in cluster.toml", http.StatusForbidden)
		return
	}
	s.serveTargets(w, r, func() []targetGroup { return nodeTargets(s.core.Snapshot()) })
}

func (s *metricsServer) serveTargets(w http.ResponseWriter, r *http.Request, targets func() []targetGroup) {
	// After an error Prometheus keeps its targets, whereas an empty list would remove them.
	if s.core.Snapshot().Cluster().Name == "" {
		http.Error(w, "this controller has not loaded the cluster's state yet", http.StatusServiceUnavailable)
		return
	}
	s.serve(w, r, "application/json", nil, func(body io.Writer) error {
		return json.NewEncoder(body).Encode(targets())
	})
}

// serve responds with the output of write, which the cache may supply.
func (s *metricsServer) serve(w http.ResponseWriter, r *http.Request, contentType string, private []string, write func(io.Writer) error) {
	key := cacheKey{
		path:    r.Pattern,
		private: strings.Join(private, ","),
		gzip:    strings.Contains(r.Header.Get("Accept-Encoding"), "gzip"),
	}
	body, err := s.cache.get(r.Context(), key, func() ([]byte, error) { return renderBody(write, key.gzip) })
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Vary", "Accept-Encoding")
	if key.gzip {
		w.Header().Set("Content-Encoding", "gzip")
	}
	w.Write(body)
}

// renderBody returns the output of write, with gzip compression if compress is set.
func renderBody(write func(io.Writer) error, compress bool) ([]byte, error) {
	var body bytes.Buffer
	if !compress {
		err := write(&body)
		return body.Bytes(), err
	}
	compressor, err := gzip.NewWriterLevel(&body, gzip.BestSpeed)
	if err != nil {
		return nil, err
	}
	if err := write(compressor); err != nil {
		return nil, err
	}
	err = compressor.Close()
	return body.Bytes(), err
}

// targetGroup is an entry in the response format of Prometheus' http_sd_config.
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// newTarget returns the entry of one daemon. Its instance label is the daemon's name, so that its
// series continue if its address changes.
func newTarget(cluster, name, host string, port uint16) targetGroup {
	return targetGroup{
		Targets: []string{net.JoinHostPort(host, strconv.Itoa(int(port)))},
		Labels:  map[string]string{"cluster": cluster, "instance": name},
	}
}

// controllerTargets lists the controllers that serve HTTP. The controller named self listens on
// selfAddress, which --web may have set.
func controllerTargets(cluster *settings.Cluster, members []service.Controller, self, selfAddress string) []targetGroup {
	targets := []targetGroup{}
	for _, m := range members {
		endpoint, _ := cluster.HTTP.Endpoint(m.Name)
		if bind, port, err := net.SplitHostPort(selfAddress); err == nil && m.Name == self {
			number, _ := strconv.ParseUint(port, 10, 16)
			endpoint = settings.HTTPEndpoint{Bind: bind, Port: uint16(number)}
		}
		host, _, err := net.SplitHostPort(m.Address)
		if err != nil || endpoint.Port == 0 {
			continue
		}
		if endpoint.Bind != "" && !net.ParseIP(endpoint.Bind).IsUnspecified() {
			host = endpoint.Bind
		}
		targets = append(targets, newTarget(cluster.Name, m.Name, host, endpoint.Port))
	}
	return targets
}

// nodeTargets lists the nodes that served metrics when they last registered.
func nodeTargets(snap *state.Snapshot) []targetGroup {
	targets := []targetGroup{}
	for n := range snap.Nodes() {
		if n.MetricsPort == 0 || len(n.Address) == 0 || n.IsOff() {
			continue
		}
		// Prometheus often runs outside the cluster, where the names of nodes do not resolve.
		firstIP := slices.IndexFunc(n.Address, func(address string) bool {
			_, err := netip.ParseAddr(address)
			return err == nil
		})
		targets = append(targets, newTarget(snap.Cluster().Name, n.Name, n.Address[max(firstIP, 0)], n.MetricsPort))
	}
	return targets
}
