package nodeconn

import (
	"errors"
	"testing"

	"muster/api/pb"
)

func newUpdate(term, index uint64, d *pb.DesiredState, acks ...uint64) *pb.ToNode {
	return &pb.ToNode{Term: term, Index: index, Desired: d, ReportAcks: acks}
}

func launches(jobs ...uint32) *pb.DesiredState {
	d := &pb.DesiredState{}
	for _, j := range jobs {
		d.Launch = append(d.Launch, &pb.Launch{Attempt: &pb.Attempt{Job: j}})
	}
	return d
}

func terminations(jobs ...uint32) *pb.DesiredState {
	d := &pb.DesiredState{}
	for _, j := range jobs {
		d.Attempts = append(d.Attempts, &pb.DesiredAttempt{Attempt: &pb.Attempt{Job: j}, Termination: &pb.Termination{}})
	}
	return d
}

func TestMailbox_MergesInOrder(t *testing.T) {
	b := NewMailbox()
	b.Send(newUpdate(1, 10, launches(1)))
	b.Send(newUpdate(1, 11, launches(2), 7))
	b.Send(newUpdate(1, 12, terminations(3)))
	b.Send(newUpdate(1, 13, launches(3))) // must not overtake the termination
	b.Send(&pb.ToNode{Term: 1, Signal: &pb.Signal{Id: 1}})
	b.Send(newUpdate(1, 14, nil, 8, 9))
	b.Send(newUpdate(2, 15, nil, 10))
	list, err := b.Take()
	if err != nil {
		t.Fatal(err)
	}
	if len(list) != 5 {
		t.Fatalf("got %d messages, want 5: %v", len(list), list)
	}
	if d := list[0].Desired; len(d.Launch) != 2 || len(d.Attempts) != 1 || list[0].Index != 12 || len(list[0].ReportAcks) != 1 {
		t.Errorf("first message = %v, want the first three merged", list[0])
	}
	if len(list[1].Desired.Launch) != 1 || list[2].Signal == nil || len(list[3].ReportAcks) != 2 || list[4].Term != 2 {
		t.Errorf("messages are out of order: %v", list)
	}
	if list, _ := b.Take(); len(list) != 0 {
		t.Errorf("second Take returned %v, want nothing", list)
	}
}

// Acknowledgments travel with the next launch, or alone after a delay.
func TestMailbox_DelaysAcks(t *testing.T) {
	b := NewMailbox()
	b.Send(newUpdate(1, 10, nil, 7))
	select {
	case <-b.Ready():
		t.Error("an acknowledgment was released without delay")
	default:
	}
	b.Send(newUpdate(1, 11, launches(1)))
	<-b.Ready()
	if list, _ := b.Take(); len(list) != 1 || len(list[0].ReportAcks) != 1 || len(list[0].Desired.Launch) != 1 {
		t.Errorf("got %v, want one message with the acknowledgment and the launch", list)
	}
	b.Send(newUpdate(1, 12, nil, 8))
	<-b.Ready()
	if list, _ := b.Take(); len(list) != 1 {
		t.Errorf("got %v, want the acknowledgment alone", list)
	}
}

func TestMailbox_NeverMergesFullState(t *testing.T) {
	b := NewMailbox()
	b.Send(newUpdate(1, 10, launches(1)))
	b.Send(newUpdate(1, 11, &pb.DesiredState{Full: true}))
	b.Send(newUpdate(1, 12, launches(2)))
	if list, _ := b.Take(); len(list) != 3 {
		t.Errorf("got %d messages, want 3: a full desired state is never merged", len(list))
	}
}

func TestMailbox_ClosesOnOverflow(t *testing.T) {
	b := NewMailbox()
	for range maxQueuedMessages + 1 {
		b.Send(&pb.ToNode{Signal: &pb.Signal{}})
	}
	if list, err := b.Take(); !errors.Is(err, errSlowReader) || len(list) != 0 {
		t.Errorf("got %d messages and error %v, want none and errSlowReader", len(list), err)
	}
}

func TestMailbox_NewerValueReplacesQueuedOne(t *testing.T) {
	b := NewMailbox()
	b.Send(newUpdate(1, 10, &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}, Suspended: true}}}))
	b.Send(newUpdate(1, 11, terminations(2)))
	b.Send(newUpdate(1, 12, &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}, Resumed: true}}, Reboot: &pb.Reboot{}}))
	list, _ := b.Take()
	if d := list[0].Desired; len(list) != 1 || len(d.Attempts) != 2 || d.Attempts[0].Termination == nil || !d.Attempts[1].Resumed || d.Reboot == nil {
		t.Errorf("got %v, want one message with the last value for each job, and the reboot", list)
	}
}

func TestMailbox_MergesEveryKindOfChange(t *testing.T) {
	fields := new(pb.DesiredState).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		if !field.IsList() {
			continue
		}
		change := &pb.DesiredState{}
		change.ProtoReflect().Mutable(field).List().AppendMutable()
		b := NewMailbox()
		b.Send(newUpdate(1, 1, &pb.DesiredState{}))
		b.Send(newUpdate(1, 2, change))
		messages, err := b.Take()
		if err != nil || len(messages) != 1 || !messages[0].Desired.ProtoReflect().Has(field) {
			t.Errorf("%s: got %v, error %v; want one message with the change", field.Name(), messages, err)
		}
	}
}
