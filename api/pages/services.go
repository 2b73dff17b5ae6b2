package pages

import (
	v1 "muster/api/v1"
)

// ServiceTableQuery selects services.
type ServiceTableQuery struct {
	Name string `json:"name" query:"name" maxLength:"64" doc:"Selects one service, which must exist."`
	User string `json:"user" query:"user" maxLength:"256" doc:"The owner. With a name, the default is the caller."`
}

// ServiceTable lists the services that the caller may see or call.
type ServiceTable struct {
	Services []ServiceRow `json:"services"`
}

// ServiceRow is a service with what its page needs besides.
type ServiceRow struct {
	v1.Service
	CanManage    bool     `json:"can_manage" doc:"The caller may scale and delete it."`
	FailedJobIDs []uint32 `json:"failed_job_ids,omitempty" doc:"For each revision whose replicas are failing, the latest one that has ended."`
}
