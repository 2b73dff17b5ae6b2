package control

import (
	"time"

	"muster/api"
	"muster/api/slurm/dataparser"
	"muster/api/slurm/format"
	"muster/cmd/slurm/cli"
)

// writeJobs prints jobs as JSON or YAML.
func writeJobs(in *cli.Invocation, yaml bool, list *api.JobList) int {
	return in.Document(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.JobsOf(w, list) })
}

// writeNodes prints nodes as JSON or YAML.
func writeNodes(in *cli.Invocation, yaml bool, list *api.NodeList) int {
	return in.Document(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.Nodes(w, list) })
}

// writePartitions prints partitions as JSON or YAML.
func writePartitions(in *cli.Invocation, yaml bool, x *format.Context, list *api.PartitionList) int {
	return in.Document(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.Partitions(w, x.Now, list) })
}

// writeReservations prints reservations as JSON or YAML.
func writeReservations(in *cli.Invocation, yaml bool, list *api.ReservationList) int {
	return in.Document(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.Reservations(w, list) })
}

// writeLicenses prints licenses as JSON or YAML.
func writeLicenses(in *cli.Invocation, yaml bool, list *api.LicenseList) int {
	return in.Document(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.Licenses(w, list) })
}

// writeConfig prints the configuration as JSON or YAML.
func writeConfig(in *cli.Invocation, yaml bool, c *api.ConfigReply) int {
	return in.Document(yaml, c.Cluster, nil, func(w *dataparser.Writer) { dataparser.Config(w, c) })
}

// writePing prints the result of a ping as JSON or YAML.
func writePing(in *cli.Invocation, yaml bool, p *api.PingReply, latency time.Duration, err error) int {
	var errors []string
	if err != nil {
		errors = append(errors, err.Error())
	}
	return in.Document(yaml, p.Cluster, errors, func(w *dataparser.Writer) { dataparser.Ping(w, p, latency.Microseconds()) })
}
