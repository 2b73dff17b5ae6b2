package control

import (
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm/dataparser"
	"muster/slurm/format"
)

// writeNodes prints nodes as JSON or YAML.
func writeNodes(in *cli.Invocation, yaml bool, list *api.NodeList) int {
	return in.PrintDocument(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.WriteNodes(w, list) })
}

// writePartitions prints partitions as JSON or YAML.
func writePartitions(in *cli.Invocation, yaml bool, x *format.Context, list *api.PartitionList) int {
	return in.PrintDocument(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.WritePartitions(w, x.Now, list) })
}

// writeReservations prints reservations as JSON or YAML.
func writeReservations(in *cli.Invocation, yaml bool, list *api.ReservationList) int {
	return in.PrintDocument(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.WriteReservations(w, list) })
}

// writeLicenses prints licenses as JSON or YAML.
func writeLicenses(in *cli.Invocation, yaml bool, list *api.LicenseList) int {
	return in.PrintDocument(yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.WriteLicenses(w, list) })
}

// writeConfig prints the configuration as JSON or YAML.
func writeConfig(in *cli.Invocation, yaml bool, c *api.ConfigReply) int {
	return in.PrintDocument(yaml, c.Cluster, nil, func(w *dataparser.Writer) { dataparser.WriteConfig(w, c) })
}

// writePing prints the result of a ping as JSON or YAML.
func writePing(in *cli.Invocation, yaml bool, p *api.PingReply, latency time.Duration, err error) int {
	var errors []string
	if err != nil {
		errors = append(errors, err.Error())
	} else if p.Leader() == "" {
		errors = append(errors, p.Summary())
	}
	return in.PrintDocument(yaml, p.Cluster, errors, func(w *dataparser.Writer) { dataparser.WritePing(w, p, latency.Microseconds()) })
}
