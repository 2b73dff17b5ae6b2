package api

// This file declares the client RPCs, except for the views in package v1.

// Jobs.
var (
	// MethodSubmit submits batch jobs.
	MethodSubmit = Method[*SubmitRequest, *SubmitReply]{
		Name: "job.submit", LeaderOnly: true, AllowsTokens: true, Multiplexed: true}
	// MethodCancel cancels or signals jobs and steps.
	MethodCancel = Method[*CancelRequest, *CancelReply]{
		Name: "job.cancel", LeaderOnly: true, AllowsTokens: true}
	// MethodUpdateJob changes fields of jobs.
	MethodUpdateJob = Method[*UpdateRequest, *ChangeReply]{
		Name: "job.update", LeaderOnly: true, AllowsTokens: true}
	// MethodControlJob applies a verb such as hold, release, requeue or suspend to jobs.
	MethodControlJob = Method[*ControlRequest, *ChangeReply]{
		Name: "job.control", LeaderOnly: true, AllowsTokens: true}
	// MethodWaitJob blocks until a job ends. Notices may precede the last reply.
	MethodWaitJob = Method[*WaitRequest, *WaitReply]{
		Name: "job.wait", ReadOnly: true, Read: ReadLinearizable, LongPoll: true, AllowsTokens: true}
	// MethodJobs lists the jobs in memory.
	MethodJobs = Method[*JobQuery, *JobList]{
		Name: "job.list", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodFindJobs finds the caller's jobs by name, in memory and in the history.
	MethodFindJobs = Method[*FindJobsRequest, *FoundJobs]{
		Name: "job.find", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodScript returns a job's script or environment.
	MethodScript = Method[*ScriptRequest, *ScriptReply]{
		Name: "job.script", ReadOnly: true, Read: ReadLinearizable, OwnerOnly: true, AllowsTokens: true}
	// MethodOriginal returns what is needed to submit a job again.
	MethodOriginal = Method[*OriginalRequest, *Original]{
		Name: "job.original", ReadOnly: true, Read: ReadLinearizable, OwnerOnly: true, AllowsTokens: true}
	// MethodStages says whether jobs or their pipelines have finished; since version 2.
	MethodStages = Method[*StagesQuery, *StagesReply]{
		Name: "job.stages", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodPlanResume says how the jobs behind a failed one continue with its rerun; since version 2.
	MethodPlanResume = Method[*ResumeRequest, *ResumePlan]{
		Name: "job.plan-resume", ReadOnly: true, Read: ReadLinearizable, OwnerOnly: true, AllowsTokens: true}
	// MethodWhy explains a job in any state.
	MethodWhy = Method[*WhyRequest, *WhyReply]{
		Name: "job.why", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodTransfers returns the progress of a job's staging.
	MethodTransfers = Method[*WhyRequest, *TransfersReply]{
		Name: "job.transfers", ReadOnly: true, Read: ReadLive, LeaderOnly: true, AllowsTokens: true}
	// MethodStacks collects the state of a running job's processes from its nodes.
	MethodStacks = Method[*WhyRequest, *StacksReply]{
		Name: "job.stacks", ReadOnly: true, Read: ReadLive, OwnerOnly: true, AllowsTokens: true}
	// MethodPinImage makes all nodes of a job agree on the digest of an image. The first digest that is
	// proposed for a reference is stored in the job, and is the answer to every later request.
	MethodPinImage = Method[*PinImageRequest, *PinImageReply]{
		Name: "job.pin-image", LeaderOnly: true, AllowsTokens: true}
	// MethodCrontab returns the caller's crontab.
	MethodCrontab = Method[*Empty, *CrontabReply]{
		Name: "crontab.show", ReadOnly: true, Read: ReadLinearizable, OwnerOnly: true, AllowsTokens: true}
	// MethodSetCrontab replaces the caller's crontab.
	MethodSetCrontab = Method[*CrontabRequest, *CrontabResult]{
		Name: "crontab.set", LeaderOnly: true, AllowsTokens: true}
)

// Users' destinations for messages.
var (
	// MethodDestination describes the caller's destination, since version 2.
	MethodDestination = Method[*Empty, *DestinationReply]{
		Name: "destination.show", ReadOnly: true, Read: ReadLinearizable, OwnerOnly: true, AllowsTokens: true}
	// MethodChangeDestination sets, tests or deletes it, since version 2. A destination ends when the token that has set it is revoked.
	MethodChangeDestination = Method[*DestinationRequest, *DestinationReply]{
		Name: "destination.change", LeaderOnly: true, AllowsTokens: true, MaxRequestBytes: 64 << 10}
)

// Services.
var (
	// MethodServices lists services.
	MethodServices = Method[*ServiceQuery, *ServiceList]{
		Name: "service.list", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodChangeService creates, changes or deletes a service.
	MethodChangeService = Method[*ServiceRequest, *ServiceReply]{
		Name: "service.change", LeaderOnly: true, AllowsTokens: true}
	// MethodReportLoad passes a gateway's load to the leader.
	MethodReportLoad = Method[*LoadReport, *Empty]{
		Name: "service.load", LeaderOnly: true, GatewaysOnly: true}
)

// Allocations and steps, for srun and salloc.
var (
	// MethodAllocate submits a job without a script. The agent ends that job when the requesting
	// connection closes.
	MethodAllocate = Method[*SubmitRequest, *SubmitReply]{
		Name: "job.allocate", Interactive: true, LeaderOnly: true}
	// MethodReady blocks while a job is pending.
	MethodReady = Method[*ReadyRequest, *ReadyReply]{
		Name: "job.ready", ReadOnly: true, Read: ReadLinearizable, LongPoll: true, Interactive: true}
	// MethodComplete ends an allocation.
	MethodComplete = Method[*CompleteRequest, *ChangeReply]{
		Name: "job.complete", Interactive: true, LeaderOnly: true}
	// MethodStep creates a step, and blocks until it has resources.
	MethodStep = Method[*StepRequest, *StepReply]{
		Name: "step.create", LongPoll: true, Interactive: true, LeaderOnly: true}
	// MethodStepEnd records the end of a step.
	MethodStepEnd = Method[*StepEndRequest, *StepEndReply]{
		Name: "step.end", Interactive: true, LeaderOnly: true}
	// MethodStepLimit changes the time limit of steps.
	MethodStepLimit = Method[*StepLimitRequest, *ChangeReply]{
		Name: "step.limit", LeaderOnly: true, AllowsTokens: true}
	// MethodRecordBroadcast keeps track of the files that a job's replacement nodes need.
	MethodRecordBroadcast = Method[*RecordBroadcastRequest, *Empty]{
		Name: "job.record-broadcast", LeaderOnly: true, AllowsTokens: true}
	// MethodDiagnoseStep blocks until the nodes of a failed step are checked.
	MethodDiagnoseStep = Method[*DiagnoseStepRequest, *DiagnoseStepReply]{
		Name: "step.diagnose", LongPoll: true, Interactive: true, LeaderOnly: true}
	// MethodCheckStep asks whether to keep waiting for the other end of a step.
	MethodCheckStep = Method[*StepCheckRequest, *StepCheckReply]{
		Name: "step.check", LeaderOnly: true, AgentsOnly: true}
	// MethodHostHeartbeat tells the leader that a host on which srun and salloc may run is alive, and which allocations they hold.
	MethodHostHeartbeat = Method[*HostHeartbeat, *Empty]{
		Name: "host.heartbeat", LeaderOnly: true, AgentsOnly: true}
	// MethodRun runs a step. The client continues with AddressedInput frames.
	MethodRun = Method[*StepStart, *StepEvent]{
		Name: "step.run", LongPoll: true, Interactive: true, ServedByAgent: true}
	// MethodAdopt moves a login session into a job on the agent's node.
	MethodAdopt = Method[*AdoptRequest, *AdoptReply]{
		Name: "login.adopt", ServedByAgent: true}
	// MethodContainerStore locates the caller's containers on the agent's node.
	MethodContainerStore = Method[*Empty, *ContainerStore]{
		Name: "container.store", ServedByAgent: true}
)

// Nodes, partitions, reservations and licenses.
var (
	// MethodNodes lists nodes.
	MethodNodes = Method[*NodeQuery, *NodeList]{
		Name: "node.list", ReadOnly: true, Read: ReadLive, AllowsTokens: true}
	// MethodUpdateNode creates, changes or deletes nodes.
	MethodUpdateNode = Method[*UpdateRequest, *ChangeReply]{
		Name: "node.update", LeaderOnly: true, AllowsTokens: true}
	// MethodNodeSteps lists the steps and processes on a node, for scontrol listpids.
	MethodNodeSteps = Method[*NodeStepsRequest, *NodeStepsReply]{
		Name: "node.steps", ReadOnly: true, Read: ReadLive, AllowsTokens: true}
	// MethodPartitions lists partitions.
	MethodPartitions = Method[*PartitionQuery, *PartitionList]{
		Name: "partition.list", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodUpdatePartition creates, changes or deletes a partition.
	MethodUpdatePartition = Method[*UpdateRequest, *ChangeReply]{
		Name: "partition.update", LeaderOnly: true, AllowsTokens: true}
	// MethodReservations lists reservations.
	MethodReservations = Method[*NameQuery, *ReservationList]{
		Name: "reservation.list", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodUpdateReservation creates, changes or deletes a reservation.
	MethodUpdateReservation = Method[*UpdateRequest, *ChangeReply]{
		Name: "reservation.update", LeaderOnly: true, AllowsTokens: true}
	// MethodLicenses lists licenses.
	MethodLicenses = Method[*NameQuery, *LicenseList]{
		Name: "license.list", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodTop reports the current use of nodes, jobs and GPUs.
	MethodTop = Method[*TopQuery, *TopReply]{
		Name: "usage.live", ReadOnly: true, Read: ReadLive, AllowsTokens: true}
	// MethodCacheList lists entries of the nodes' caches.
	MethodCacheList = Method[*CacheRequest, *CacheReply]{
		Name: "cache.list", ReadOnly: true, Read: ReadLive, LeaderOnly: true, AllowsTokens: true}
	// MethodCachePrune removes the selected cache entries that are not in use.
	MethodCachePrune = Method[*CacheRequest, *CacheReply]{
		Name: "cache.prune", LeaderOnly: true, AllowsTokens: true}
)

// Health.
var (
	// MethodHealth lists the nodes' conditions and their history.
	MethodHealth = Method[*HealthQuery, *HealthList]{
		Name: "health.list", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodClearHealth clears conditions. Only operators may call it.
	MethodClearHealth = Method[*ClearHealthRequest, *ClearHealthReply]{
		Name: "health.clear", LeaderOnly: true, AllowsTokens: true}
	// MethodOverrideHealth overrides conditions. Only operators may call it.
	MethodOverrideHealth = Method[*OverrideHealthRequest, *OverrideHealthReply]{
		Name: "health.override", LeaderOnly: true, AllowsTokens: true}
	// MethodResetBreaker acts on the health policy's circuit breaker. Only administrators may call it.
	MethodResetBreaker = Method[*BreakerRequest, *BreakerReply]{
		Name: "health.breaker", LeaderOnly: true, AllowsTokens: true}
	// MethodTestPlan plans the runs of muster health test. Only operators may call it.
	MethodTestPlan = Method[*TestPlanRequest, *TestPlanReply]{
		Name: "health.test.plan", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodTestSubmit submits one such run. Only operators may call it.
	MethodTestSubmit = Method[*TestSubmitRequest, *SubmitReply]{
		Name: "health.test.submit", LeaderOnly: true, ClusterWide: true, AllowsTokens: true}
	// MethodTestStatus reports the results of such runs. Only operators may call it.
	MethodTestStatus = Method[*TestStatusRequest, *TestStatusReply]{
		Name: "health.test.status", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodCheckHosts checks the controllers and nodes, for muster doctor.
	MethodCheckHosts = Method[*HostCheck, *HostReports]{
		Name: "hosts.check", ReadOnly: true, Read: ReadLive, AllowsTokens: true}
	// MethodBundle records a node's support bundle, for muster doctor --bundle.
	MethodBundle = Method[*BundleRequest, *BundleReply]{
		Name: "hosts.bundle", ReadOnly: true, Read: ReadLive, AllowsTokens: true}
	// MethodCheckLocalHost checks the host of the called controller.
	MethodCheckLocalHost = Method[*HostCheck, *HostReport]{
		Name: "hosts.check.of", ReadOnly: true, Read: ReadLocal, ControllersOnly: true}
)

// Accounts and history.
var (
	// MethodAccountingChange adds, modifies or deletes accounts, users, associations or QOS.
	MethodAccountingChange = Method[*AccountingChange, *AccountingChangeReply]{
		Name: "book.change", LeaderOnly: true, ClusterWide: true, AllowsTokens: true}
	// MethodAccountingList serves sacctmgr show, sshare and sprio.
	MethodAccountingList = Method[*AccountingListQuery, *AccountingList]{
		Name: "book.list", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodAccounting lists finished, running and pending jobs, for sacct.
	MethodAccounting = Method[*AcctQuery, *JobList]{
		Name: "acct.jobs", ReadOnly: true, Read: ReadLive, AllowsTokens: true}
	// MethodUsage reports resource usage and cluster utilization for a period.
	MethodUsage = Method[*UsageQuery, *UsageReply]{
		Name: "acct.use", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodReliability returns the figures of muster report reliability.
	MethodReliability = Method[*ReliabilityQuery, *ReliabilityReply]{
		Name: "acct.reliability", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodIncidents lists the interruptions of jobs, for muster incidents and seff.
	MethodIncidents = Method[*IncidentQuery, *IncidentList]{
		Name: "acct.incidents", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodAudit lists the changes that users requested. Only operators may call it.
	MethodAudit = Method[*AuditQuery, *AuditList]{
		Name: "audit.list", ReadOnly: true, Read: ReadLinearizable, ClusterWide: true, AllowsTokens: true}
	// MethodEvents returns the next page of the event stream. Cursors are valid on all controllers. One that
	// has lost contact with the leader fails the call instead of reporting that nothing has happened.
	MethodEvents = Method[*EventQuery, *EventList]{
		Name: "event.list", ReadOnly: true, Read: ReadLinearizable, LongPoll: true, AllowsTokens: true}
	// MethodImport imports the history of jobs that ran under another workload manager. Only
	// administrators may call it.
	MethodImport = Method[*ImportRequest, *ImportReply]{
		Name: "history.import", LeaderOnly: true, ClusterWide: true, MaxRequestBytes: MaxImportBytes}
)

// Configuration and daemons.
var (
	// MethodPing lists the controllers. At ReadLocal, the agent asks each of them.
	MethodPing = Method[*Empty, *PingReply]{
		Name: "ping", ReadOnly: true, Read: ReadLocal, AllowsTokens: true, WithoutQuorum: true, Public: true}
	// MethodConfig returns the configuration.
	MethodConfig = Method[*Empty, *ConfigReply]{
		Name: "config.show", ReadOnly: true, Read: ReadLive, AllowsTokens: true}
	// MethodConfigure previews or applies a configuration.
	MethodConfigure = Method[*ConfigureRequest, *ConfigureReply]{
		Name: "config.apply", LeaderOnly: true, ClusterWide: true, AllowsTokens: true}
	// MethodConfigHistory returns earlier configurations.
	MethodConfigHistory = Method[*ConfigHistoryRequest, *ConfigHistoryReply]{
		Name: "config.history", ReadOnly: true, Read: ReadLinearizable, AllowsTokens: true}
	// MethodConfirmTime makes the only voter adopt its clock after a jump; see ControllerRecord.HasClockJump.
	MethodConfirmTime = Method[*Empty, *ConfirmTimeReply]{
		Name: "time.confirm", LeaderOnly: true, ClusterWide: true}
	// MethodControllers changes the set of controllers or their leader.
	MethodControllers = Method[*ControllersRequest, *ChangeReply]{
		Name: "controllers.change", LeaderOnly: true, ClusterWide: true}
	// MethodVersions lists the builds of all daemons.
	MethodVersions = Method[*Empty, *VersionsReply]{
		Name: "upgrade.status", ReadOnly: true, Read: ReadLive, LeaderOnly: true, ClusterWide: true}
	// MethodLocalVersions lists those of the called controller, and of the agents and gateways that use it.
	MethodLocalVersions = Method[*Empty, *VersionsReply]{
		Name: "upgrade.status.of", ReadOnly: true, Read: ReadLocal, WithoutQuorum: true, ControllersOnly: true}
	// MethodFinalize raises the cluster version.
	MethodFinalize = Method[*Empty, *FinalizeReply]{
		Name: "upgrade.finalize", LeaderOnly: true, ClusterWide: true}
	// MethodUpgradeDrain drains nodes until their old shepherds have been replaced.
	MethodUpgradeDrain = Method[*UpgradeDrainRequest, *Empty]{
		Name: "upgrade.drain", LeaderOnly: true, ClusterWide: true}
	// MethodChangeRollout starts, pauses, resumes or cancels the rolling update of nodes; since version 2.
	MethodChangeRollout = Method[*RolloutRequest, *Empty]{
		Name: "rollout.change", LeaderOnly: true, ClusterWide: true}
	// MethodBackup streams a backup; see BackupDecoder.
	MethodBackup = Method[*Empty, *BackupPart]{
		Name: "backup", LeaderOnly: true, ClusterWide: true, Unbuffered: true}
	// MethodRecordBackup notes that the caller has written and verified a backup; since version 2.
	MethodRecordBackup = Method[*Empty, *Empty]{
		Name: "backup.record", LeaderOnly: true, ClusterWide: true}
	// MethodStats returns the statistics of sdiag.
	MethodStats = Method[*Empty, *StatsReply]{
		Name: "stats", ReadOnly: true, Read: ReadLive, AllowsTokens: true}
	// MethodResetStats resets them.
	MethodResetStats = Method[*Empty, *ChangeReply]{
		Name: "stats.reset", LeaderOnly: true, AllowsTokens: true}
	// MethodLiveMetrics returns the values that only the leader has, for the metrics of a follower.
	MethodLiveMetrics = Method[*Empty, *LiveMetrics]{
		Name: "metrics.live", ReadOnly: true, Read: ReadLive, ControllersOnly: true}
	// MethodLocalLoadHistory returns the called controller's samples for the chart of the overview.
	MethodLocalLoadHistory = Method[*Empty, *LoadHistoryReply]{
		Name: "load.history.of", ReadOnly: true, Read: ReadLocal, ControllersOnly: true}
	// MethodLogLevel sets the log level of the controllers or of nodes.
	MethodLogLevel = Method[*LogLevelRequest, *ChangeReply]{
		Name: "log.level", LeaderOnly: true, ClusterWide: true, AllowsTokens: true}
	// MethodLocalLogLevel sets the log level of the called controller.
	MethodLocalLogLevel = Method[*LogLevelRequest, *ChangeReply]{
		Name: "log.level.of", ControllersOnly: true}
	// MethodLogs collects the daemons' log lines about a job, or the controllers' for a support bundle.
	MethodLogs = Method[*LogsRequest, *LogsReply]{
		Name: "log.job", ReadOnly: true, Read: ReadLive, LeaderOnly: true, ClusterWide: true, AllowsTokens: true}
	// MethodLocalLogs returns those of the called controller.
	MethodLocalLogs = Method[*LogsRequest, *LogsReply]{
		Name: "log.job.of", ReadOnly: true, Read: ReadLocal, ControllersOnly: true}
)

// Credentials. The secrets of browser sessions never reach the leader, only their SHA-256 hashes.
var (
	// MethodTokens creates, lists or drops join tokens.
	MethodTokens = Method[*TokenRequest, *TokenReply]{
		Name: "tokens.change", LeaderOnly: true, ClusterWide: true}
	// MethodJoin admits a host. A controller sends it for a host that has presented a join token.
	MethodJoin = Method[*JoinRequest, *JoinReply]{
		Name: "identity.join", LeaderOnly: true, ControllersOnly: true}
	// MethodRevoke revokes the credentials of a host or a user.
	MethodRevoke = Method[*RevokeRequest, *RevokeReply]{
		Name: "identity.revoke", LeaderOnly: true, ClusterWide: true}
	// MethodRenameUser lets a user whose account has a new name keep the records of the old one; since version 2.
	MethodRenameUser = Method[*RenameUserRequest, *Empty]{
		Name: "user.rename", LeaderOnly: true, ClusterWide: true}
	// MethodUserToken issues a token that authenticates as the caller, or a key of one of the caller's services.
	MethodUserToken = Method[*UserTokenRequest, *UserTokenReply]{
		Name: "user.token", LeaderOnly: true, ClusterWide: true}
	// MethodWebLink registers a sign-in link for the caller.
	MethodWebLink = Method[*WebLinkRequest, *WebLinkReply]{
		Name: "web.link", LeaderOnly: true, ClusterWide: true}
	// MethodWebSession starts or ends a browser session.
	MethodWebSession = Method[*WebSessionRequest, *WebSessionReply]{
		Name: "web.session", LeaderOnly: true, ControllersOnly: true}
)

// MethodWatchRoutes streams a gateway's table and its changes, until the controller loses contact with the leader.
var MethodWatchRoutes = Method[*RouteRequest, *RouteUpdate]{
	Name: "gateway.routes", ReadOnly: true, Read: ReadLinearizable, LongPoll: true, GatewaysOnly: true}

// methods lists the declarations above.
var methods = []AnyMethod{
	MethodSubmit, MethodCancel, MethodUpdateJob, MethodControlJob, MethodWaitJob, MethodJobs,
	MethodFindJobs, MethodScript, MethodOriginal, MethodStages, MethodPlanResume, MethodWhy, MethodTransfers, MethodStacks, MethodPinImage, MethodCrontab, MethodSetCrontab,
	MethodDestination, MethodChangeDestination,
	MethodServices, MethodChangeService, MethodReportLoad,
	MethodAllocate, MethodReady, MethodComplete, MethodStep, MethodStepEnd, MethodStepLimit,
	MethodDiagnoseStep, MethodCheckStep, MethodHostHeartbeat, MethodRecordBroadcast, MethodRun, MethodAdopt, MethodContainerStore,
	MethodNodes, MethodUpdateNode, MethodNodeSteps, MethodPartitions, MethodUpdatePartition, MethodReservations,
	MethodUpdateReservation, MethodChangeRollout, MethodLicenses, MethodTop, MethodCacheList, MethodCachePrune,
	MethodHealth, MethodClearHealth, MethodOverrideHealth, MethodResetBreaker, MethodTestPlan, MethodTestSubmit, MethodTestStatus,
	MethodCheckHosts, MethodCheckLocalHost, MethodBundle,
	MethodAccountingChange, MethodAccountingList, MethodAccounting, MethodUsage, MethodReliability, MethodIncidents,
	MethodAudit, MethodEvents, MethodImport,
	MethodPing, MethodConfig, MethodConfigure, MethodConfigHistory, MethodControllers, MethodConfirmTime, MethodBackup, MethodRecordBackup,
	MethodStats, MethodResetStats, MethodLiveMetrics, MethodLogLevel, MethodLocalLogLevel, MethodLogs,
	MethodLocalLogs, MethodLocalLoadHistory, MethodVersions, MethodLocalVersions, MethodFinalize, MethodUpgradeDrain,
	MethodTokens, MethodJoin, MethodRevoke, MethodRenameUser, MethodUserToken, MethodWebLink, MethodWebSession, MethodWatchRoutes,
}
