package slurm

// Slurm's error texts. Programs parse them, so they must not change.
const (
	TextDenied       = "Access/permission denied"
	TextGroup        = "User's group not permitted to use this partition"
	TextNotHetLeader = "Job not heterogeneous job leader"
	TextNoScript     = "Job script not specified"
	TextNotHet       = "Job not heterogeneous job"
	TextWholeHet     = "Operation not permitted on individual component of heterogeneous job"
	TextInvalidUser  = "Invalid user id"
	TextNoSuchJob    = "Invalid job id specified"
	TextNodesBusy    = "Requested nodes are busy"
	TextPending      = "Job is pending execution"
	TextFinished     = "Job/step already completing or completed"
	TextEnded        = "Job has already finished" // for an update, hold or release
	TextNotPending   = "Job is no longer pending execution"
	TextExternStep   = "Requested operation requires extern step" // for changing a running job's memory
	TextHeld         = "Job is in held state, pending scheduler release"
	TextPriority     = "Changes to job priority are not persistent, change nice instead"
	TextTime         = "Invalid time specified"
	TextTransition   = "Job can not be altered now, try again later"
	TextNotRunning   = "Job is not running"
	TextBatchOnly    = "Only batch jobs are accepted or processed"
	TextDisabled     = "Requested operation is presently disabled"
	TextNodeConfig   = "Requested node configuration is not available"
	// TextPolicy is the error for a job that an accounting limit prevents from being queued.
	TextPolicy         = "Job violates accounting/QOS policy (job submit limit, user's size and/or time limits)"
	TextPartition      = "Invalid partition name specified"
	TextNodeName       = "Invalid node name specified"
	TextNodeCount      = "Node count specification invalid"
	TextFeature        = "Invalid feature specification"
	TextPrefer         = "Invalid preferred feature specification"
	TextTimeMin        = "Invalid time-min specification (exceeds job's time or other limits)"
	TextTooLong        = "Pathname of a file, directory or other parameter too long"
	TextWCKey          = "Invalid wckey specification"
	TextReservation    = "Requested reservation is invalid"
	TextReservationUse = "Access denied to requested reservation"
	TextLicense        = "Invalid license specification"
	TextNice           = "Invalid --nice value"
	TextAccount        = "Invalid account or account/partition combination specified"
	TextQOS            = "Invalid qos specification"
	TextTimeLimit      = "Requested time limit is invalid (missing or exceeds some limit)"
	TextPartitionDown  = "Required partition not available (inactive or drain)"
	TextTaskCount      = "Task count specification invalid"
	TextNotSupported   = "Requested operation not supported on this system"
	TextCronCancel     = "Cannot cancel scrontab jobs without --cron flag."
	TextCronModify     = "Cannot modify scrontab jobs through scontrol"
	TextScriptMissing  = "Batch script is missing"
	TextNoPreemption   = "Preemption is required but is disabled on this system"
	TextTooMany        = "Resource temporarily unavailable"
	TextTRES           = "Invalid Trackable RESource (TRES) specification"
)

// TextCluster returns Slurm's error for a cluster list (-M) in which no cluster is known.
func TextCluster(list string) string {
	return "'" + list + "' can't be reached now, or it is an invalid entry for --cluster.  Use 'sacctmgr list clusters' to see available clusters."
}
