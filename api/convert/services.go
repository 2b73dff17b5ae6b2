package convert

import (
	"slices"

	"muster/api"
	v1 "muster/api/v1"
)

// Services converts the controller's records.
func Services(records []api.ServiceRecord) v1.List[v1.Service] {
	services := make([]v1.Service, len(records))
	for i := range records {
		services[i] = Service(&records[i])
	}
	return v1.NewList(services)
}

// Service converts the controller's record.
func Service(s *api.ServiceRecord) v1.Service {
	out := v1.Service{
		ID: uint64(s.ID), Name: s.Name, User: s.User, UID: s.UID, Account: s.Account, URL: s.URL, CreateTime: Time(s.Created),
		Revision: s.Revision, Updating: s.IsUpdating, Range: v1.ReplicaRange(s.Range), Desired: s.Desired, Ready: s.Ready, Idle: s.IsIdle,
		TargetRequests: s.Target, ReadyPath: s.ReadyPath, StartupTimeout: Milliseconds(s.StartupTimeoutMS), Affinity: s.HasAffinity,
		Command: s.Command, Options: s.Options, WorkingDirectory: s.WorkDir,
		Notes:          append([]string{}, s.Notes...),
		SharedUsers:    append([]string{}, s.Users...),
		SharedAccounts: append([]string{}, s.Accounts...),
		Replicas:       []v1.Replica{},
		Keys:           []v1.ServiceKey{},
	}
	for _, r := range s.Replicas {
		out.Replicas = append(out.Replicas, v1.Replica{
			JobID: uint32(r.Job), Revision: r.Revision, State: r.State, Nodes: r.Nodes, StartTime: Time(r.Start),
			Ready: r.IsReady, Retired: r.IsRetired, Surplus: r.IsSurplus, Status: r.Status,
			CPUs: r.CPUs, GPUs: r.GPUs, Memory: MiB(r.MemoryMB), TimeLimit: Milliseconds(r.TimeLimitMS),
		})
	}
	for _, k := range s.Keys {
		out.Keys = append(out.Keys, v1.ServiceKey{Name: k.Name, CreateTime: Time(k.Created), ExpireTime: Time(k.Expires)})
	}
	return out
}

// ChangedService converts a response that has a service. warnings are those about the options of its jobs.
func ChangedService(reply *api.ServiceReply, warnings []string) v1.ChangedService {
	return v1.ChangedService{Service: Service(reply.Service), Warnings: append([]string{}, slices.Concat(warnings, reply.Messages)...)}
}

// JobEndpoint converts the controller's record. It returns nil for nil.
func JobEndpoint(e *api.JobEndpoint) *v1.JobEndpoint {
	if e == nil {
		return nil
	}
	return &v1.JobEndpoint{Service: e.Service, Revision: e.Revision, URL: e.URL, Ready: e.IsReady, Status: e.Status}
}
