package limits

import (
	"muster/accounting"
	"muster/job"
)

// Subject is whose limits a job counts against. Jobs of equal ones may share one.
type Subject struct {
	Number             int // another one for each shared one of a view, from 1 on; 0: not numbered
	Account, User, QOS string
	Granted            bool // the QOS is an operator's choice
}

// PayerOf names whose limits a job counts against.
func PayerOf(j *job.Job) Subject {
	return Subject{Account: j.Account, User: j.User(), QOS: j.QOS, Granted: j.Request.QOSByAdmin}
}

// Least is the least that a job comes to. What it does not ask for by itself is
// not known before it is placed: that there is too little of it is judged then.
func Least(j *job.Job) accounting.InUse {
	size := &j.Request.Size
	least := accounting.InUse{Jobs: 1, CPUs: uint64(max(1, size.MinCPUs)), Nodes: uint64(max(1, size.MinNodes))}
	for _, d := range j.Request.Gres.PerJob {
		least.Others = leastOf(least.Others, d.Name, d.Type, d.Count)
	}
	for _, d := range j.Request.Gres.PerNode {
		least.Others = leastOf(least.Others, d.Name, d.Type, d.Count*least.Nodes)
	}
	return accounting.Judged(j.Request, least)
}

func leastOf(list accounting.Amounts, name, typ string, n uint64) accounting.Amounts {
	list = list.With("gres/"+name, n)
	if typ != "" {
		list = list.With("gres/"+name+":"+typ, n)
	}
	return list
}
