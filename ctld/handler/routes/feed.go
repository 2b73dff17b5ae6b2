package routes

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// feed computes the updates of one gateway's table. After the first, the cost of an update depends on the number of
// services and of changed jobs and nodes.
type feed struct {
	snap     *state.Snapshot // what the gateway has; nil at first
	routes   map[string]*api.Route
	settings *api.GatewaySettings
	signIns  *api.SignIns
}

func newFeed() *feed { return &feed{routes: map[string]*api.Route{}} }

// advance returns the update that takes the gateway to snap, without its Index.
func (f *feed) advance(snap *state.Snapshot, controllers []service.Controller) *api.RouteUpdate {
	update := new(api.RouteUpdate)
	if next := settingsOf(snap, controllers); !reflect.DeepEqual(next, f.settings) {
		f.settings = next
		update.Settings = next
	}
	if f.snap == nil || f.snap.Trust() != snap.Trust() {
		f.advanceTrust(snap.Trust(), update)
	}
	changedServices := map[job.ServiceID]bool{}
	for _, j := range f.changedJobs(snap) {
		if j.Request.IsReplica() {
			changedServices[j.Request.Endpoint.Service] = true
		} else {
			label := job.HostLabel(strconv.FormatUint(uint64(j.ID), 10), j.Owner.UID)
			f.set(update, label, exposedRoute(snap, label, snap.Job(j.ID)))
		}
	}
	hasAccessChanged := update.Revocations != nil || f.snap.Registry() != snap.Registry() || f.snap.RenewsKeys() != snap.RenewsKeys()
	for v := range snap.Services() {
		if hasAccessChanged || changedServices[v.ID] || f.snap.Service(v.ID) != v {
			route := serviceRoute(snap, v)
			f.set(update, route.Label, route)
		}
	}
	if f.snap != nil {
		for v := range f.snap.Services() {
			if snap.Service(v.ID) == nil && snap.ServiceByName(v.UID, v.Name) == nil {
				f.set(update, v.Label(), nil)
			}
		}
	}
	f.snap = snap
	return update
}

func (f *feed) advanceTrust(trust *state.Trust, update *api.RouteUpdate) {
	if f.snap == nil || !slices.Equal(f.snap.Trust().Revocations, trust.Revocations) {
		update.Revocations = new(api.Revocations)
		for _, r := range trust.Revocations {
			update.Revocations.Through = append(update.Revocations.Through, job.Credential{Role: r.Role, Name: r.Name, Issued: r.Through})
		}
	}
	signIns := new(api.SignIns)
	for i := range trust.Sessions {
		signIns.IDs = append(signIns.IDs, api.SignInID(trust.Sessions[i].SignIn))
	}
	slices.Sort(signIns.IDs)
	if f.signIns == nil || !slices.Equal(f.signIns.IDs, signIns.IDs) {
		f.signIns = signIns
		update.SignIns = signIns
	}
}

// changedJobs returns the jobs with an endpoint whose record, or whose node's address or responsiveness, has changed. A job
// that has left the state has its last record.
func (f *feed) changedJobs(snap *state.Snapshot) (jobs []*job.Job) {
	add := func(j *job.Job) {
		if j != nil && j.Request.Endpoint != nil {
			jobs = append(jobs, j)
		}
	}
	for id := range snap.DiffJobs(f.snap) {
		j := snap.Job(id)
		if j == nil && f.snap != nil {
			j = f.snap.Job(id)
		}
		add(j)
	}
	if f.snap == nil {
		return jobs
	}
	for id := range snap.DiffNodes(f.snap) {
		old, n := f.snap.Node(id), snap.Node(id)
		if old != nil && n != nil && (old.Port != n.Port || old.IsResponsive() != n.IsResponsive() || !slices.Equal(old.Address, n.Address)) {
			for j := range snap.JobsOnNode(id) {
				add(j)
			}
		}
	}
	return jobs
}

// set adds the route of a label, which is nil if there is none, to update unless the gateway has it.
func (f *feed) set(update *api.RouteUpdate, label string, route *api.Route) {
	switch {
	case reflect.DeepEqual(f.routes[label], route):
	case route == nil:
		delete(f.routes, label)
		update.Removed = append(update.Removed, label)
	default:
		f.routes[label] = route
		update.Routes = append(update.Routes, *route)
	}
}

func settingsOf(snap *state.Snapshot, controllers []service.Controller) *api.GatewaySettings {
	cluster := snap.Cluster()
	settings := &api.GatewaySettings{
		URL:             cluster.Gateway.URL,
		CertFile:        cluster.Gateway.CertFile,
		KeyFile:         cluster.Gateway.KeyFile,
		WebURL:          service.SignInURL(&cluster.HTTP, controllers),
		NoMetrics:       cluster.Access.NoMetrics,
		NamesRoutes:     cluster.HTTP.IgnorePrivateData || !slices.Contains(cluster.Policy.Permissions.PrivateData, "jobs"),
		TrustedNetworks: cluster.HTTP.TrustedNetworks,
	}
	for _, c := range controllers {
		settings.Controllers = append(settings.Controllers, c.Address)
	}
	return settings
}

// exposedRoute returns the route of a job with --expose, or nil if j is nil or has ended.
func exposedRoute(snap *state.Snapshot, label string, j *job.Job) *api.Route {
	if j == nil || j.IsTerminal() {
		return nil
	}
	route := &api.Route{Label: label, OwnerUID: j.Owner.UID, Owner: j.Owner.User}
	addReplicas(route, snap, j)
	if len(route.Replicas) == 0 {
		route.Reason = fmt.Sprintf("job %d is %s", j.ID, snap.Readiness(j))
	}
	return route
}

func serviceRoute(snap *state.Snapshot, v *state.Service) *api.Route {
	route := &api.Route{
		Label:       v.Label(),
		OwnerUID:    v.UID,
		Owner:       v.User,
		Users:       slices.Compact(slices.Sorted(snap.SharedUsers(v))),
		Reason:      snap.WhyNoReplica(v),
		IsService:   true,
		HasAffinity: v.HasAffinity,
	}
	if v.Scale.StartsOnRequest() {
		route.StartsOnRequest = true
		route.ReadyPath, _, _ = strings.Cut(v.Serving().ReadyPath, "?")
	}
	addReplicas(route, snap, snap.Replicas(v)...)
	for _, key := range snap.ValidKeys(v) {
		route.Keys = append(route.Keys, api.RouteKey{Hash: key.Hash, Expires: key.Expires, RenewFrom: snap.RenewFrom(&key)})
	}
	return route
}

// addReplicas adds those of the jobs that take new requests to a route. If there are none, it adds those that were ready when
// their nodes went silent: the gateway may reach nodes that the controllers cannot.
func addReplicas(route *api.Route, snap *state.Snapshot, jobs ...*job.Job) {
	hasReady := slices.ContainsFunc(jobs, snap.IsRoutable)
	for _, j := range jobs {
		if !j.IsRoutable() {
			continue
		}
		if hasReady && !snap.IsRoutable(j) {
			route.Silent = append(route.Silent, j.ID)
			continue
		}
		share := &j.Alloc.Nodes[max(0, j.Alloc.ShareIndex(j.Alloc.BatchNode))]
		n := snap.Node(share.Node)
		if n == nil {
			continue
		}
		route.Replicas = append(route.Replicas, api.RouteReplica{
			Job: j.ID, Attempt: j.Attempt.Number, Node: n.Name, Address: strings.Join(service.NodeAddresses(n), ","),
			Secret: j.Listener.Secret, Port: j.Listener.Port,
		})
	}
}
