package slurmrest

import (
	"fmt"
	"slices"
	"strings"

	"muster/api"
	"muster/internal/hostlist"
	"muster/slurm/dataparser"
	"muster/slurm/message"
)

// sendChange makes an RPC that changes one object and sends an empty response.
func (c *call) sendChange(method api.UpdateMethod, request *api.UpdateRequest) error {
	if _, err := c.change(method, request); err != nil {
		return err
	}
	c.reply(nil)
	return nil
}

// deleteObject returns a handler that deletes the object in a path parameter. field is scontrol's field
// for the object's name.
func deleteObject(method api.UpdateMethod, field, parameter string) func(*call) error {
	return func(c *call) error {
		name := api.Pair{Name: field, Value: c.request.PathValue(parameter)}
		return c.sendChange(method, &api.UpdateRequest{Action: "delete", Pairs: []api.Pair{name}})
	}
}

func updateNodes(c *call) error {
	request, err := convertBody(c, func(body *message.Object) (*api.UpdateRequest, error) {
		return message.UpdateNodes(body, c.request.PathValue("node_name"))
	})
	if err != nil {
		return err
	}
	return c.sendChange(api.MethodUpdateNode, request)
}

func createNodes(c *call) error {
	request, err := convertBody(c, message.CreateNodes)
	if err != nil {
		return err
	}
	return c.sendChange(api.MethodUpdateNode, request)
}

// setPartitions stops at the first partition that fails; the changes before it remain.
func setPartitions(c *call) error {
	changes, err := convertBody(c, message.Partitions)
	if err != nil {
		return err
	}
	for _, change := range changes {
		var list api.PartitionList
		if err := invoke(c, api.MethodPartitions, &api.PartitionQuery{}, &list); err != nil {
			return err
		}
		exists := slices.ContainsFunc(list.Partitions, func(p api.PartitionRecord) bool { return p.Name == change.Name })
		if _, err := c.change(api.MethodUpdatePartition, change.Request("PartitionName", exists)); err != nil {
			return fmt.Errorf("partition %s: %w", change.Name, err)
		}
	}
	c.reply(nil)
	return nil
}

func setReservation(c *call) error {
	change, err := convertBody(c, message.Reservation)
	if err != nil {
		return err
	}
	return applyReservations(c, []message.Change{change})
}

func setReservations(c *call) error {
	changes, err := convertBody(c, message.Reservations)
	if err != nil {
		return err
	}
	return applyReservations(c, changes)
}

// applyReservations stops at the first reservation that fails, and responds with the reservations that it
// has created or updated.
func applyReservations(c *call, changes []message.Change) error {
	var names []string
	for _, change := range changes {
		name, err := applyReservation(c, change)
		if err != nil {
			c.addError(err)
			break
		}
		names = append(names, name)
	}
	var list api.ReservationList
	if err := invoke(c, api.MethodReservations, &api.NameQuery{}, &list); err != nil {
		return err
	}
	c.reply(func(w *dataparser.Writer) {
		w.List("reservations", func() {
			for _, name := range names {
				if r := findReservation(&list, name); r != nil {
					w.Map("", func() { writeReservationDesc(w, r) })
				}
			}
		})
	})
	return nil
}

// applyReservation creates or updates a reservation and returns its name, which the controller generates if
// the change has none.
func applyReservation(c *call, change message.Change) (string, error) {
	var list api.ReservationList
	if err := invoke(c, api.MethodReservations, &api.NameQuery{}, &list); err != nil {
		return "", err
	}
	exists := findReservation(&list, change.Name) != nil
	reply, err := c.change(api.MethodUpdateReservation, change.Request("ReservationName", exists))
	if err != nil {
		return "", err
	}
	if name, ok := strings.CutPrefix(reply.Output, "Reservation created: "); ok {
		return name, nil
	}
	return change.Name, nil
}

func findReservation(list *api.ReservationList, name string) *api.ReservationRecord {
	i := slices.IndexFunc(list.Reservations, func(r api.ReservationRecord) bool { return r.Name == name })
	if i < 0 {
		return nil
	}
	return &list.Reservations[i]
}

// writeReservationDesc writes the fields of a reservation_desc_msg.
func writeReservationDesc(w *dataparser.Writer, r *api.ReservationRecord) {
	nodes, _ := hostlist.Expand(r.Nodes) // the controller's list is valid
	w.String("name", r.Name)
	w.SetNumber("start_time", r.Start.Std().Unix())
	w.SetNumber("end_time", r.End.Std().Unix())
	w.Strings("node_list", nodes)
	w.SetNumber("node_count", int64(r.NodeCount))
	w.SetNumber("core_count", int64(r.Cores))
	w.String("partition", r.Partition)
	w.String("features", r.Features)
	w.Strings("users", r.Users)
	w.Strings("groups", r.Groups)
	w.Strings("accounts", r.Accounts)
	w.String("comment", r.Comment)
}

// reconfigure has no file to read again, because the configuration is replicated state. It makes a
// dry run of the current configuration, which requires an administrator, and reports the nodes that have not
// applied that configuration yet.
func reconfigure(c *call) error {
	var history api.ConfigHistoryReply
	if err := invoke(c, api.MethodConfigHistory, &api.ConfigHistoryRequest{}, &history); err != nil {
		return err
	}
	var current uint64
	for _, config := range history.Configs {
		current = max(current, config.Serial)
	}
	if err := invoke(c, api.MethodConfigure, &api.ConfigureRequest{RollbackTo: current}, &api.ConfigureReply{}); err != nil {
		return err
	}
	c.warnf("", "Nothing was read again: the controllers store the configuration; change it with muster conf apply")
	if history.StaleNodes != "" {
		c.warnf("", "Nodes %s have not applied the current configuration yet", history.StaleNodes)
	}
	c.reply(nil)
	return nil
}
