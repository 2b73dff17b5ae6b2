package why

import (
	"fmt"
	"slices"

	"muster/api"
	"muster/internal/english"
	"muster/job"
)

// Summary is the core of an explanation, which every display of it shows.
type Summary = api.WhySummary

// Summarize returns the cause of a job's state in one sentence, with the evidence and the next steps.
func Summarize(r *api.WhyReply) Summary {
	s := summarizeState(r)
	notePipeline(&s, r)
	if r.ShortShare != nil {
		s.Evidence = slices.Concat([]string{r.ShortShare.String()}, s.Evidence)
	}
	return s
}

func summarizeState(r *api.WhyReply) Summary {
	var s Summary
	switch {
	case r.Ended != nil:
		return *r.Ended
	case r.State == job.Pending:
		s = summarizePending(r)
	default:
		s = summarizeRunning(r)
	}
	switch t := r.Trouble; {
	case t == nil:
	case t.Cause != "": // it explains any idle GPUs
		evidence := s.Evidence
		s = *t
		s.Evidence = slices.Concat(t.Evidence, evidence)
	default:
		s.Evidence = slices.Concat(t.Evidence, s.Evidence)
		s.NextSteps = slices.Concat(t.NextSteps, s.NextSteps)
		s.Sentence += t.Sentence
		s.Output = t.Output
	}
	noteOutsideUses(&s, r)
	for _, line := range r.FailedTasks {
		s.Evidence = append(s.Evidence, "Failed so far: "+line)
	}
	return s
}

// noteOutsideUses names the GPUs that a job waits for, or shares, because they are used outside Muster.
func noteOutsideUses(s *Summary, r *api.WhyReply) {
	if len(r.OutsideUses)+int(r.MoreOutsideUses) == 0 {
		return
	}
	subject, step := "Its %s on %s is also", "If it is slow or short of GPU memory, ask the users of the processes outside Muster to end them."
	if r.State == job.Pending {
		subject, step = "It cannot have %s on %s, which is", "A GPU that is used outside Muster returns when those processes end. Ask their users, or an administrator."
	}
	for _, use := range r.OutsideUses {
		line := fmt.Sprintf(subject+" used outside Muster", use.GPU, use.Node)
		if use.By != "" {
			line += " by " + use.By
		}
		s.Evidence = append(s.Evidence, english.Printable(line)+".")
	}
	if more := r.MoreOutsideUses; more > 0 {
		s.Evidence = append(s.Evidence, fmt.Sprintf("%s of its kind, not named here, %s used outside Muster.", english.Count(more, "GPU"), english.Choose(more, "is", "are")))
	}
	s.NextSteps = append(s.NextSteps, step)
}

// printFindings prints the sentence, the output and the evidence of a summary. Every line of quoted output is indented, so that
// it cannot pass for one of ours, or for a command of a mail program.
func (p *printer) printFindings(s *Summary) {
	p.line("%s", s.Sentence)
	if !s.IsExample {
		p.printIndented("  | ", s.Output)
	}
	p.printIndented("  ", s.Evidence)
	if s.IsExample {
		p.printIndented("  | ", s.Output)
	}
}

func (p *printer) printIndented(prefix string, lines []string) {
	for _, line := range lines {
		p.line("%s%s", prefix, line)
	}
}

func (p *printer) printNextSteps(s *Summary) {
	if len(s.NextSteps) > 0 {
		p.line("What to do:")
	}
	p.printIndented("  ", s.NextSteps)
}
