package rest

import (
	"cmp"
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/http/httprpc"
	"muster/job"
)

// ServiceRef names a service. It is exported because huma ignores the fields of unexported embedded types.
type ServiceRef struct {
	Name string `path:"name" minLength:"1" maxLength:"64"`
	User string `query:"user" maxLength:"256" doc:"The owner. The default is the caller."`
}

type serviceListInput struct {
	User string `query:"user" maxLength:"256" doc:"List only this user's services."`
}

type serviceCreationInput struct{ Body v1.ServiceCreation }

type serviceUpdateInput struct {
	ServiceRef
	Body v1.ServiceUpdate
}

type serviceScaleInput struct {
	ServiceRef
	Body v1.ReplicaRange
}

type serviceListOutput struct{ Body v1.List[v1.Service] }

type serviceOutput struct{ Body v1.Service }

type changedServiceOutput struct{ Body v1.ChangedService }

type createdServiceOutput struct {
	Location string `header:"Location"`
	Body     v1.ChangedService
}

func registerServices(spec huma.API) {
	registerView(spec, viewrpc.MethodServiceTable, huma.Operation{
		OperationID: "getServiceTable", Path: "/ui/services", Summary: "List services with the caller's rights and the failed replicas",
	})
	register(spec, huma.Operation{
		OperationID: "listServices", Method: http.MethodGet, Path: "/services", Summary: "List the services that the caller may see or call",
	}, listServices)
	register(spec, huma.Operation{
		OperationID: "getService", Method: http.MethodGet, Path: "/services/{name}", Summary: "Describe a service and its replicas",
	}, getService)
	register(spec, huma.Operation{
		OperationID: "createService", Method: http.MethodPost, Path: "/services", Summary: "Create a service", DefaultStatus: http.StatusCreated,
	}, createService)
	register(spec, huma.Operation{
		OperationID: "updateService", Method: http.MethodPatch, Path: "/services/{name}", Summary: "Change a service's job, settings or sharing",
	}, updateService)
	register(spec, huma.Operation{
		OperationID: "scaleService", Method: http.MethodPost, Path: "/services/{name}/scale", Summary: "Set the bounds on a service's replicas",
	}, scaleService)
	register(spec, huma.Operation{
		OperationID: "deleteService", Method: http.MethodDelete, Path: "/services/{name}", Summary: "Delete a service and end its replicas",
	}, deleteService)
}

func queryServices(ctx context.Context, query *api.ServiceQuery) ([]api.ServiceRecord, error) {
	var list api.ServiceList
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodServices.At(api.ReadLive), query, &list); err != nil {
		return nil, err
	}
	return list.Services, nil
}

func listServices(ctx context.Context, in *serviceListInput) (*serviceListOutput, error) {
	services, err := queryServices(ctx, &api.ServiceQuery{User: in.User})
	return &serviceListOutput{Body: convert.Services(services)}, err
}

func getService(ctx context.Context, in *ServiceRef) (*serviceOutput, error) {
	caller := httprpc.FromContext(ctx).Caller
	services, err := queryServices(ctx, &api.ServiceQuery{Name: in.Name, User: in.User, IsOwn: in.User == ""})
	if err != nil {
		return nil, err
	}
	if len(services) == 0 {
		return nil, api.Errorf(api.ErrNotFound, "%s has no service %q that you may see", cmp.Or(in.User, caller.User), in.Name)
	}
	return &serviceOutput{Body: convert.Service(&services[0])}, nil
}

func createService(ctx context.Context, in *serviceCreationInput) (*createdServiceOutput, error) {
	request := newServiceRequest(ServiceRef{Name: in.Body.Name}, &in.Body.ServiceSettings)
	request.Create = true
	changed, err := changeService(ctx, request, &in.Body.Job)
	if err != nil {
		return nil, err
	}
	return &createdServiceOutput{Location: v1.Prefix + "/services/" + changed.Body.Service.Name, Body: changed.Body}, nil
}

func updateService(ctx context.Context, in *serviceUpdateInput) (*changedServiceOutput, error) {
	request := newServiceRequest(in.ServiceRef, &in.Body.ServiceSettings)
	request.RevokeKey = in.Body.RevokeKey
	if in.Body.Script != "" || len(in.Body.Options) > 0 {
		request.Edit = &api.JobEdit{Script: []byte(in.Body.Script), Options: in.Body.Options}
	}
	return changeService(ctx, request, in.Body.Job)
}

func scaleService(ctx context.Context, in *serviceScaleInput) (*changedServiceOutput, error) {
	return changeService(ctx, &api.ServiceRequest{Name: in.Name, User: in.User, Replicas: (*api.ReplicaRange)(&in.Body)}, nil)
}

func deleteService(ctx context.Context, in *ServiceRef) (*struct{}, error) {
	request := &api.ServiceRequest{Name: in.Name, User: in.User, Delete: true}
	return nil, httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodChangeService, request, new(api.ServiceReply))
}

func newServiceRequest(ref ServiceRef, settings *v1.ServiceSettings) *api.ServiceRequest {
	request := &api.ServiceRequest{
		Name: ref.Name, User: ref.User, Replicas: (*api.ReplicaRange)(settings.Replicas), ReadyPath: settings.ReadyPath,
		Target: settings.TargetRequests,
	}
	if settings.StartupTimeout != nil {
		request.StartupTimeoutMS = new(uint32(settings.StartupTimeout.Duration().Milliseconds()))
	}
	if settings.Affinity != nil {
		request.Affinity = job.No
		if *settings.Affinity {
			request.Affinity = job.Yes
		}
	}
	if settings.SharedUsers != nil {
		request.Users = &api.NameList{Names: settings.SharedUsers}
	}
	if settings.SharedAccounts != nil {
		request.Accounts = &api.NameList{Names: settings.SharedAccounts}
	}
	return request
}

// changeService sends a request, with a new job for the replicas unless template is nil.
func changeService(ctx context.Context, request *api.ServiceRequest, template *v1.JobSubmission) (*changedServiceOutput, error) {
	var warnings []string
	if template != nil {
		var err error
		if request.Submit, warnings, err = parseSubmission(ctx, template, "POST "+v1.Prefix+"/services"); err != nil {
			return nil, err
		}
	}
	var reply api.ServiceReply
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodChangeService, request, &reply); err != nil {
		return nil, err
	}
	if reply.Service == nil {
		return nil, api.Errorf(api.ErrNotFound, "service %q has just been deleted", request.Name)
	}
	return &changedServiceOutput{Body: convert.ChangedService(&reply, warnings)}, nil
}
