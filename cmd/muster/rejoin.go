package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/conf"
	"muster/ctld/store/restore"
	"muster/job"
)

func rejoinCommand() *cli.Command {
	return &cli.Command{
		Name:  "rejoin",
		Usage: "let a controller whose state has diverged copy the state of the majority",
		UsageText: "muster controllers rejoin --data DIR\n\n" +
			"Run it on that controller's host, with the release of the majority. The others must have a quorum.\n" +
			"At its next start, the controller moves its data to a subdirectory of DIR. Nothing is deleted.",
		Flags:  []cli.Flag{stoppedDataFlag()},
		Action: membershipAction(0, 0, "none", (*membership).runRejoin),
	}
}

func (m *membership) runRejoin() error {
	archive, err := restore.Rejoin(m.c.String("data"), m.checkOtherCopies)
	if err != nil {
		return err
	}
	return m.printLine("At its next start, the controller moves its data to %s and copies the majority's.\n"+
		"If you have stopped muster-ctld, start it. Keep that directory for a bug report.", archive)
}

// checkOtherCopies returns an error unless the cluster has its log and its history without the named controller.
func (m *membership) checkOtherCopies(cluster, name string) error {
	var status api.PingReply
	if err := api.MethodPing.At(api.ReadLive).Invoke(m.client, nil, &status); err != nil {
		return fmt.Errorf("the other controllers need a quorum: %w", err)
	}
	isMember := slices.ContainsFunc(status.Controllers, func(r api.ControllerRecord) bool { return r.Name == name })
	if status.Cluster != cluster || !isMember {
		return fmt.Errorf("it is not a member of cluster %s, and %s; "+
			"to join anyway, move that away, and use muster join", status.Cluster, conf.DescribeControllerData(m.c.String("data")))
	}
	// An entry may have been committed on this controller's word.
	index := slices.MaxFunc(status.Controllers, func(a, b api.ControllerRecord) int { return cmp.Compare(a.Index, b.Index) }).Index
	err := m.poll(func() (bool, error) {
		list, err := m.controllers()
		return hasQuorumWithout(list, name, index), err
	})
	if err != nil {
		return fmt.Errorf("wait for a quorum of other controllers to reach index %d: %w; see muster controllers list", index, err)
	}
	now := job.NewTime(time.Now())
	query := &api.UsageQuery{From: now.Add(-time.Second), To: now, OmitEvents: true} // only a complete ledger answers
	if err := api.MethodUsage.Invoke(m.client, query, &api.UsageReply{}); err != nil {
		return fmt.Errorf("it may have the only complete ledger: %w", err)
	}
	return nil
}

// hasQuorumWithout reports whether a majority of the voters is up and has applied index, not counting the named one.
func hasQuorumWithout(list []api.ControllerRecord, name string, index uint64) bool {
	voters, copies := 0, 0
	for _, r := range list {
		if !r.Voter {
			continue
		}
		voters++
		if r.Name != name && r.Up && r.Index >= index {
			copies++
		}
	}
	return 2*copies > voters
}
