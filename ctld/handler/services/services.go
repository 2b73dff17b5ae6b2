// Package services handles the RPCs that list and change services, and the gateways' reports of their load.
package services

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/api/viewrpc"
	"muster/ctld/handler/admit"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/job"
	"muster/state"
)

const (
	defaultTarget         = 8
	defaultStartupTimeout = 15 * time.Minute
	maxStartupTimeout     = 24 * time.Hour
	maxShares             = 256 // users, and accounts
	maxShareBytes         = 255
	maxGatewayBytes       = 255
)

// A service's name is part of a DNS label of at most 63 bytes, with the UID.
var serviceName = regexp.MustCompile(`^[a-z]([a-z0-9-]{0,46}[a-z0-9])?$`)

// Methods returns the RPCs of services.
func Methods() []service.Method {
	return []service.Method{
		service.Unary(api.MethodServices, list),
		service.View(viewrpc.MethodServiceTable, table),
		service.Unary(api.MethodChangeService, change),
		service.Unary(api.MethodReportLoad, reportLoad),
	}
}

func list(ctx context.Context, core service.Core, r *service.Request, q *api.ServiceQuery) (*api.ServiceList, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	reply := &api.ServiceList{}
	for v := range snap.Services() {
		isSelected := (q.Name == "" || q.Name == v.Name) && (q.User == "" || q.User == v.User) && (!q.IsOwn || r.Owns(v.UID, v.User))
		if isSelected && r.CanSeeService(snap, v) {
			reply.Services = append(reply.Services, *readmodel.Service(ctx, core, snap, r, v))
		}
	}
	return reply, nil
}

func reportLoad(_ context.Context, core service.Core, _ *service.Request, report *api.LoadReport) (*api.Empty, error) {
	if len(report.Gateway) > maxGatewayBytes {
		return nil, api.Invalid(fmt.Sprintf("the name of a gateway has at most %d bytes", maxGatewayBytes))
	}
	if len(report.UsedKeys) > api.MaxUsedKeys {
		return nil, api.Invalid(fmt.Sprintf("a report names at most %d keys", api.MaxUsedKeys))
	}
	return &api.Empty{}, core.ReportLoad(report)
}

// change creates, changes or deletes a service.
func change(ctx context.Context, core service.Core, r *service.Request, req *api.ServiceRequest) (*api.ServiceReply, error) {
	reply := &api.ServiceReply{}
	result, isRetry := r.PriorResult(core, r.CommandID(0))
	if !isRetry {
		c := &serviceChange{core: core, r: r, req: req, snap: core.Snapshot()}
		if err := c.prepare(ctx); err != nil {
			return nil, err
		}
		reply.Messages = c.messages
		var err error
		if result, err = r.Propose(ctx, core, r.NewAuditedEnvelope(core, &c.cmd, commandLine(req)), c.blobs...); err != nil {
			return nil, err
		}
	}
	if err := service.ResultError(result); err != nil || req.Delete {
		return reply, err
	}
	snap, err := core.WaitIndex(ctx, r.Index)
	if err != nil {
		return nil, err
	}
	v, err := find(snap, r, req.User, req.Name)
	if err != nil {
		return nil, err
	}
	reply.Service = readmodel.Service(ctx, core, snap, r, v)
	return reply, nil
}

// find returns a visible service of the named user, or of the caller if user is "".
func find(snap *state.Snapshot, r *service.Request, user, name string) (*state.Service, error) {
	for v := range snap.Services() {
		isOwner := user == "" && r.Owns(v.UID, v.User) || user != "" && v.User == user
		if v.Name == name && isOwner && r.CanSeeService(snap, v) {
			return v, nil
		}
	}
	return nil, api.Errorf(api.ErrNotFound, "user %.64s has no service named %.64q; see muster service list", cmp.Or(user, r.Caller.User), name)
}

// serviceChange turns a request into a command.
type serviceChange struct {
	core service.Core
	r    *service.Request
	req  *api.ServiceRequest
	snap *state.Snapshot
	old  *state.Service // holds the defaults of a new service

	cmd      state.ChangeService
	blobs    []state.Blob
	messages []string
}

func (c *serviceChange) prepare(ctx context.Context) error {
	if err := c.findAndAuthorize(); err != nil {
		return err
	}
	req := c.req
	c.cmd = state.ChangeService{UID: c.old.UID, Name: req.Name, Create: req.Create, Delete: req.Delete, RevokeKey: req.RevokeKey, Affinity: req.Affinity}
	if req.Create || req.Replicas != nil || req.Target != nil {
		scale := c.old.Scale
		if req.Replicas != nil {
			scale.Min = req.Replicas.Min
			scale.Max = req.Replicas.Max
		}
		if req.Target != nil {
			scale.Target = *req.Target
		}
		if scale.StartsOnRequest() && c.snap.Version() < 2 {
			return api.Invalid("a service cannot scale up from 0 replicas until an administrator finishes the upgrade with muster upgrade finalize")
		}
		c.cmd.Scale = &scale
	}
	if err := c.setSharing(); err != nil {
		return err
	}
	if err := c.setTemplate(ctx); err != nil {
		return err
	}
	if req.Create && c.snap.Cluster().Gateway.URL == "" {
		c.messages = append(c.messages, "warning: the service has no address until an administrator sets url in the [gateway] section of cluster.toml")
	}
	return service.ResultError(c.snap.CheckServiceChange(&c.cmd))
}

// findAndAuthorize sets c.old. Those who may cancel the replicas may also scale or delete the service and revoke its
// keys, but only the owner decides what it runs and who may call it.
func (c *serviceChange) findAndAuthorize() (err error) {
	req := c.req
	changesContent := *req != api.ServiceRequest{
		Name: req.Name, User: req.User, Delete: req.Delete, Replicas: req.Replicas, Target: req.Target, RevokeKey: req.RevokeKey,
	}
	if err := c.r.CheckMayRun(); err != nil && changesContent {
		return err
	}
	switch {
	case req.Delete && changesContent:
		return api.Invalid("a request cannot both delete a service and change it")
	case req.Create && req.User != "" && req.User != c.r.Caller.User:
		return api.Errorf(api.ErrDenied, "a service cannot be created for another user")
	case req.Create && !serviceName.MatchString(req.Name):
		return api.Invalid(fmt.Sprintf("invalid service name %.64q: want up to 48 lower-case letters, digits and inner hyphens, beginning with a letter", req.Name))
	case req.Create && req.Submit == nil:
		return api.Invalid("a new service needs a script")
	case req.Create:
		c.old = &state.Service{UID: c.r.Caller.UID, Scale: state.Scale{Min: 1, Max: 1, Target: defaultTarget}}
		c.old.Current.StartupTimeoutMS = job.Time(defaultStartupTimeout.Milliseconds())
		return nil
	}
	if c.old, err = find(c.snap, c.r, req.User, req.Name); err != nil || c.r.Owns(c.old.UID, c.old.User) {
		return err
	}
	if changesContent {
		return api.Errorf(api.ErrDenied, "only %s may change what service %s runs and who may call it", c.old.User, req.Name)
	}
	if !canManage(c.snap, c.r, c.old) {
		return api.Errorf(api.ErrDenied, "only %s, operators and the account's coordinators may change service %s", c.old.User, req.Name)
	}
	return nil
}

// canManage reports whether the caller may scale or delete a service, and revoke its keys.
func canManage(snap *state.Snapshot, r *service.Request, v *state.Service) bool {
	return r.Owns(v.UID, v.User) || r.IsOperator(snap) || r.IsCoordinator(snap, v.Current.Account)
}

func (c *serviceChange) setTemplate(ctx context.Context) (err error) {
	req := c.req
	if req.Submit == nil && req.Edit == nil && req.ReadyPath == nil && req.StartupTimeoutMS == nil {
		return nil
	}
	path := *cmp.Or(req.ReadyPath, &c.old.Current.ReadyPath)
	if err := job.CheckReadyPath(path); err != nil {
		return api.Invalid(err.Error())
	}
	timeout := *cmp.Or(req.StartupTimeoutMS, new(uint32(c.old.Current.StartupTimeoutMS)))
	if timeout < 1000 || timeout > uint32(maxStartupTimeout.Milliseconds()) {
		return api.Invalid("the startup timeout must be between 1 second and 24 hours")
	}
	t := new(c.old.Current)
	switch {
	case req.Submit != nil && req.Edit != nil:
		err = api.Invalid("a request cannot both replace a service's job and change parts of it")
	case req.Submit != nil:
		t, c.blobs, c.messages, err = admit.Template(ctx, c.core, c.r, req.Submit)
	case req.Edit != nil:
		t, err = c.editedTemplate(ctx)
	}
	if err != nil {
		return err
	}
	t.ReadyPath = path
	t.StartupTimeoutMS = job.Time(timeout)
	c.cmd.Template = t
	return nil
}

func (c *serviceChange) setSharing() error {
	if c.req.Users == nil && c.req.Accounts == nil {
		return nil
	}
	var sharing state.Sharing
	if c.snap.Trust().CheckOrigin(c.old.Sharing.Origin) == nil { // a revoked list must not return with the other
		sharing = c.old.Sharing
	}
	if keepsList := c.req.Users == nil && sharing.Users != nil || c.req.Accounts == nil && sharing.Accounts != nil; !keepsList {
		sharing.Origin = nil
	}
	sharing.Origin = c.extendOrigin(sharing.Origin)
	if list := c.req.Users; list != nil {
		sharing.Users = slices.Compact(slices.Sorted(slices.Values(list.Names)))
	}
	if list := c.req.Accounts; list != nil {
		sharing.Accounts = slices.Compact(slices.Sorted(slices.Values(list.Names)))
		for _, name := range sharing.Accounts {
			if c.snap.Registry().Account(name) == nil {
				return api.Invalid(fmt.Sprintf("account %.64q does not exist; see sacctmgr show account", name))
			}
		}
	}
	if len(sharing.Users) > maxShares || len(sharing.Accounts) > maxShares {
		return api.Invalid(fmt.Sprintf("a service can be shared with at most %d users and %[1]d accounts", maxShares))
	}
	for _, name := range sharing.Users {
		if name == "" || len(name) > maxShareBytes || english.Printable(name) != name || strings.Contains(name, ",") {
			return api.Invalid(fmt.Sprintf("invalid user name %.64q", name))
		}
	}
	c.cmd.Sharing = &sharing
	return nil
}

// extendOrigin returns the origin of something that the caller has changed in part.
func (c *serviceChange) extendOrigin(origin job.Origin) job.Origin {
	for _, credential := range c.r.NewOrigin(c.core) {
		if !origin.Includes(credential.Role, credential.Name) { // a revocation covers the older one first
			origin = origin.With(credential)
		}
	}
	return origin
}

// commandLine describes a request for the audit log, whose record lists the changes.
func commandLine(req *api.ServiceRequest) string {
	line := new(service.CommandLine).Add("muster", "service")
	switch {
	case req.Create:
		line.Add("create", req.Name)
	case req.Delete:
		line.Add("delete", req.Name)
	case req.RevokeKey != "":
		line.Add("key", "revoke", req.Name, req.RevokeKey)
	default:
		line.Add("update", req.Name)
	}
	return line.Flag("--user="+req.User, req.User != "").String()
}
