package api

import (
	"testing"

	"muster/internal/wire"
	"muster/internal/wiretest"
	"muster/job"
	"muster/partition"
)

func TestRecordCodecs(t *testing.T) {
	for _, m := range []wire.Message{
		new(JobRef), new(JobQuery), new(JobList), new(AcctQuery), new(JobRecord), new(JobArray), new(JobHet), new(JobOwner),
		new(JobCount), new(job.Period), new(NodeQuery), new(NodeList), new(NodeRecord), new(partition.Hardware),
		new(PartitionQuery), new(PartitionList), new(PartitionRecord), new(PingReply), new(ControllerRecord), new(ConfigReply),
		new(ConfigPair), new(ScriptRequest), new(ScriptReply), new(OriginalRequest), new(Original), new(NameQuery), new(ReservationList), new(ReservationRecord),
		new(HealthQuery), new(HealthList), new(ClearHealthRequest), new(ClearHealthReply), new(BreakerRequest), new(BreakerReply), new(RolloutRequest),
		new(OverrideHealthRequest), new(OverrideHealthReply),
		new(WhyRequest), new(WhyReply), new(WhyReason), new(WhyBlocker), new(WhySuggestion),
		new(TopQuery), new(TopReply), new(NodeLoad), new(GPUReadings), new(CacheRequest), new(CacheReply),
		new(EventQuery), new(EventList), new(ReliabilityQuery), new(ReliabilityReply), new(IncidentQuery), new(IncidentList),
		new(AccountingListQuery), new(AccountingList),
		new(PinImageRequest), new(PinImageReply), new(ContainerStore),
		new(Expiry), new(ConfirmTimeReply), new(RouteRequest), new(RouteUpdate), new(GatewayGrant),
		new(ServiceRequest), new(ServiceReply), new(ServiceKeyRequest), new(ServiceQuery), new(ServiceList), new(LoadReport),
		new(UsageQuery), new(UsageReply), new(LoadHistoryReply),
		new(LicenseList), new(LicenseRecord), new(StatsReply), new(StatsJobs), new(StatsCycles), new(StatsCall),
	} {
		wiretest.RoundTrip(t, m)
	}
}
