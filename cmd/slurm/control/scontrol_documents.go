package control

import (
	"time"

	"muster/api"
	"muster/api/slurm/dataparser"
	"muster/api/slurm/format"
	"muster/cmd/slurm/cli"
)

func writeJobs(in *cli.Invocation, yaml bool, list *api.JobList) int {
	return in.Document(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.JobsOf(w, list) })
}

// writeNodes prints scontrol show node --json.
func writeNodes(in *cli.Invocation, yaml bool, list *api.NodeList) int {
	return in.Document(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.Nodes(w, list) })
}

// writePartitions prints scontrol show partition --json.
func writePartitions(in *cli.Invocation, yaml bool, x *format.Context, list *api.PartitionList) int {
	return in.Document(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.Partitions(w, x.Now, list) })
}

// writeReservations prints scontrol show reservation --json.
func writeReservations(in *cli.Invocation, yaml bool, list *api.ReservationList) int {
	return in.Document(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.Reservations(w, list) })
}

// writeLicenses prints scontrol show licenses --json.
func writeLicenses(in *cli.Invocation, yaml bool, list *api.LicenseList) int {
	return in.Document(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.Licenses(w, list) })
}

// writeConfig prints scontrol show config --json.
func writeConfig(in *cli.Invocation, yaml bool, c *api.ConfigReply) int {
	return in.Document(yaml, c.Cluster, nil, func(w *dataparser.Writer) { dataparser.Config(w, c) })
}

// writePing prints scontrol ping --json.
func writePing(in *cli.Invocation, yaml bool, p *api.PingReply, took time.Duration, err error) int {
	var errors []string
	if err != nil {
		errors = append(errors, err.Error())
	}
	return in.Document(yaml, p.Cluster, errors, func(w *dataparser.Writer) { dataparser.Ping(w, p, took.Microseconds()) })
}
