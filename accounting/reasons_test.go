package accounting

import (
	"fmt"
	"strings"
	"testing"

	"muster/job"
)

// limitReasons lists Slurm's pending reason for each limit and TRES, first for an association and
// then for a QOS. The test job requests two nodes, 4 CPUs, 400 MB, 4 GPUs and 4 licenses for ten
// minutes, with a billing of 4.
const limitReasons = `
GrpTRES          cpu             AssocGrpCpuLimit                QOSGrpCpuLimit
GrpTRES          mem             AssocGrpMemLimit                QOSGrpMemLimit
GrpTRES          node            AssocGrpNodeLimit               QOSGrpNodeLimit
GrpTRES          billing         AssocGrpBilling                 QOSGrpBilling
GrpTRES          gres/gpu        AssocGrpGRES                    QOSGrpGRES
GrpTRES          gres/gpu:a      AssocGrpGRES                    QOSGrpGRES
GrpTRES          license/matlab  AssocGrpLicense                 QOSGrpLicense
GrpTRESMins      cpu             AssocGrpCPUMinutesLimit         QOSGrpCPUMinutesLimit
GrpTRESMins      mem             AssocGrpMemMinutes              QOSGrpMemoryMinutes
GrpTRESMins      node            AssocGrpNodeMinutes             QOSGrpNodeMinutes
GrpTRESMins      billing         AssocGrpBillingMinutes          QOSGrpBillingMinutes
GrpTRESMins      gres/gpu        AssocGrpGRESMinutes             QOSGrpGRESMinutes
GrpTRESMins      license/matlab  AssocGrpLicenseMinutes          QOSGrpLicenseMinutes
GrpTRESRunMins   cpu             AssocGrpCPURunMinutesLimit      QOSGrpCPURunMinutesLimit
GrpTRESRunMins   mem             AssocGrpMemRunMinutes           QOSGrpMemoryRunMinutes
GrpTRESRunMins   node            AssocGrpNodeRunMinutes          QOSGrpNodeRunMinutes
GrpTRESRunMins   billing         AssocGrpBillingRunMinutes       QOSGrpBillingRunMinutes
GrpTRESRunMins   gres/gpu        AssocGrpGRESRunMinutes          QOSGrpGRESRunMinutes
GrpTRESRunMins   license/matlab  AssocGrpLicenseRunMinutes       QOSGrpLicenseRunMinutes
MaxTRES          cpu             AssocMaxCpuPerJobLimit          QOSMaxCpuPerJobLimit
MaxTRES          mem             AssocMaxMemPerJob               QOSMaxMemoryPerJob
MaxTRES          node            AssocMaxNodePerJobLimit         QOSMaxNodePerJobLimit
MaxTRES          billing         AssocMaxBillingPerJob           QOSMaxBillingPerJob
MaxTRES          gres/gpu        AssocMaxGRESPerJob              QOSMaxGRESPerJob
MaxTRES          license/matlab  AssocMaxLicensePerJob           QOSMaxLicensePerJob
MaxTRESMins      cpu             AssocMaxCpuMinutesPerJobLimit   QOSMaxCpuMinutesPerJobLimit
MaxTRESMins      mem             AssocMaxMemMinutesPerJob        QOSMaxMemoryMinutesPerJob
MaxTRESMins      node            AssocMaxNodeMinutesPerJob       QOSMaxNodeMinutesPerJob
MaxTRESMins      billing         AssocMaxBillingMinutesPerJob    QOSMaxBillingMinutesPerJob
MaxTRESMins      gres/gpu        AssocMaxGRESMinutesPerJob       QOSMaxGRESMinutesPerJob
MaxTRESMins      license/matlab  AssocMaxLicenseMinutesPerJob    QOSMaxLicenseMinutesPerJob
MaxTRESPerNode   cpu             AssocMaxCpuPerNode              QOSMaxCpuPerNode
MaxTRESPerNode   mem             AssocMaxMemPerNode              QOSMaxMemoryPerNode
MaxTRESPerNode   billing         AssocMaxBillingPerNode          QOSMaxBillingPerNode
MaxTRESPerNode   gres/gpu        AssocMaxGRESPerNode             QOSMaxGRESPerNode
MaxTRESPU        cpu             -                               QOSMaxCpuPerUserLimit
MaxTRESPU        mem             -                               QOSMaxMemoryPerUser
MaxTRESPU        node            -                               QOSMaxNodePerUserLimit
MaxTRESPU        billing         -                               QOSMaxBillingPerUser
MaxTRESPU        gres/gpu        -                               QOSMaxGRESPerUser
MaxTRESPU        license/matlab  -                               QOSMaxLicensePerUser
MaxTRESPA        cpu             -                               MaxCpuPerAccount
MaxTRESPA        mem             -                               MaxMemoryPerAccount
MaxTRESPA        node            -                               MaxNodePerAccount
MaxTRESPA        billing         -                               MaxBillingPerAccount
MaxTRESPA        gres/gpu        -                               MaxGRESPerAccount
MaxTRESPA        license/matlab  -                               MaxLicensePerAccount
MaxTRESRunMinsPU cpu             -                               MaxCpuRunMinsPerUser
MaxTRESRunMinsPU mem             -                               MaxMemoryRunMinsPerUser
MaxTRESRunMinsPU node            -                               MaxNodeRunMinsPerUser
MaxTRESRunMinsPU billing         -                               MaxBillingRunMinsPerUser
MaxTRESRunMinsPU gres/gpu        -                               MaxGRESRunMinsPerUser
MaxTRESRunMinsPU license/matlab  -                               MaxLicenseRunMinsPerUser
MaxTRESRunMinsPA cpu             -                               MaxCpuRunMinsPerAccount
MaxTRESRunMinsPA mem             -                               MaxMemoryRunMinsPerAccount
MaxTRESRunMinsPA node            -                               MaxNodeRunMinsPerAccount
MaxTRESRunMinsPA billing         -                               MaxBillingRunMinsPerAccount
MaxTRESRunMinsPA gres/gpu        -                               MaxGRESRunMinsPerAccount
MaxTRESRunMinsPA license/matlab  -                               MaxLicenseRunMinsPerAccount
MinTRES          cpu             -                               QOSMinCpuNotSatisfied
MinTRES          mem             -                               QOSMinMemory
MinTRES          node            -                               QOSMinNode
MinTRES          billing         -                               QOSMinBilling
MinTRES          gres/gpu        -                               QOSMinGRES
MinTRES          license/matlab  -                               QOSMinLicense`

// limitField returns the field that stores the named limit.
func limitField(q *QOS, l *Limits, name string) *TRESList {
	return map[string]*TRESList{
		"GrpTRES": &l.GrpTRES, "GrpTRESMins": &l.GrpTRESMins, "GrpTRESRunMins": &l.GrpTRESRunMins,
		"MaxTRES": &l.MaxTRES, "MaxTRESMins": &l.MaxTRESMins, "MaxTRESPerNode": &l.MaxTRESPerNode,
		"MaxTRESPU": &q.PerUser.TRES, "MaxTRESPA": &q.PerAccount.TRES, "MinTRES": &q.MinTRES,
		"MaxTRESRunMinsPU": &q.PerUser.TRESRunMins, "MaxTRESRunMinsPA": &q.PerAccount.TRESRunMins,
	}[name]
}

func TestCheckStart_ReasonPerLimit(t *testing.T) {
	half := job.Share{CPUs: 2, MemoryMB: 200, GRES: []job.GRESShare{{Name: "gpu", Type: "a", Count: 2}}}
	want := AllocationInUse(&job.Allocation{Partition: "main", CPUs: 4, MemoryMB: 400, Billing: 4, Nodes: []job.Share{half, half},
		Licenses: []job.License{{Name: "matlab", Count: 4}}})
	for line := range strings.Lines(strings.TrimSpace(limitReasons)) {
		var name, resource string
		var reasons [2]string
		if _, err := fmt.Sscan(line, &name, &resource, &reasons[0], &reasons[1]); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		for i, reason := range reasons {
			if reason == "-" {
				continue // associations have no such limit
			}
			q := &QOS{Name: "q"}
			a := &Association{Account: "lab", User: "ann", Shares: 1, QOS: []string{"+q"}}
			limits := []*Limits{&a.Limits, &q.Limits}[i]
			tight := uint64(1)
			wide := uint64(1000_000)
			if name == "MinTRES" {
				tight, wide = wide, tight
			}
			for limit, expected := range map[uint64]string{tight: reason, wide: "None"} {
				*limitField(q, limits, name) = TRESList{{resource, limit}}
				r := NewRules(newTestRegistry(t, Change{QOS: q}, Change{Assoc: a}), []string{"safe", "qos"})
				req := LimitRequest{Account: "lab", User: "ann", Partition: "main", QOS: "q", Want: want, Wall: 10, Now: 1}
				if got := r.CheckStart(fakeInUse{}, &req); got.Reason.String() != expected {
					t.Errorf("%s=%s=%d: got %v (%s), want %s", name, resource, limit, got.Reason, got.Detail, expected)
				}
			}
		}
	}
}
